const { env } = process;

/** The broker's address and data directory, and the mailer's URL. */
export const brokerSettings = {
  host: env['BROKER_HOST'] ?? '127.0.0.1',
  port: Number(env['BROKER_PORT'] ?? 8080),
  dataDir: env['BROKER_DATA_DIR'] ?? 'examples/three-services/data/broker',
  mailerUrl: env['MAILER_URL'] ?? 'http://127.0.0.1:8081',
};

const { env } = process;

/** The shop's address, the broker's URL, and the spool for messages while the broker is down. */
export const shopSettings = {
  host: env['SHOP_HOST'] ?? '127.0.0.1',
  port: Number(env['SHOP_PORT'] ?? 3000),
  brokerUrl: env['BROKER_URL'] ?? 'http://127.0.0.1:8080',
  spoolDir: env['SHOP_SPOOL_DIR'] ?? 'examples/three-services/data/shop',
};

const { env } = process;

/** The mailer's address, and the directory of the fake mail server. */
export const mailerSettings = {
  host: env['MAILER_HOST'] ?? '127.0.0.1',
  port: Number(env['MAILER_PORT'] ?? 8081),
  mailServerDir: env['MAIL_SERVER_DIR'] ?? 'examples/three-services/data/mail-server',
};

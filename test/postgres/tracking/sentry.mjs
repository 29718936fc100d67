// Installs Sentry's handler of unhandled rejections, and prints what it would send.
import * as Sentry from '@sentry/node';

Sentry.init({
  dsn: 'http://key@127.0.0.1/1',
  defaultIntegrations: false,
  integrations: [Sentry.onUnhandledRejectionIntegration({ mode: 'none' })],
  transport: () => ({ send: async () => ({}), flush: async () => true }),
  beforeSend({ exception }) {
    console.log(`Sentry: ${exception.values.at(-1).value}`);
    return null;
  },
});

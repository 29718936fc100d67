import * as Sentry from '@sentry/nestjs';

/** What Sentry would have sent. */
export const events: Sentry.Event[] = [];

Sentry.init({
  dsn: 'http://key@127.0.0.1/1',
  transport: () => ({
    async send([, items]) {
      for (const [{ type }, payload] of items) if (type === 'event') events.push(payload as Sentry.Event);
      return {};
    },
    flush: async () => true,
  }),
});

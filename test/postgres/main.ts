import { LocalPostgres } from './local-postgres.js';

/** `npm run postgres` runs a PostgreSQL server until Ctrl-C. Its WAL level allows change data capture. */

const ended = new Promise<void>((resolve) => {
  for (const signal of ['SIGINT', 'SIGTERM', 'SIGHUP'] as const) process.once(signal, () => resolve());
});
const server = await LocalPostgres.start({ settings: { wal_level: 'logical' } });
console.log(`Press Ctrl-C to stop. All data is then deleted. To run examples/outbox-shop, in another terminal:

DATABASE_URL=${server.url} node examples/dist/outbox-shop/main.js`);
await ended;
await server.stop();

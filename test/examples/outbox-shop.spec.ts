import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it } from '@jest/globals';
import { Client } from 'pg';
import { nodeProcesses } from '../support/node-process.js';
import { PostgresServer } from '../support/postgres-server.js';
import { temporaryDirectories } from '../support/temporary-directory.js';
import { until } from '../support/until.js';

const EXAMPLE = join(import.meta.dirname, '../../examples/dist/outbox-shop/main.js');
const TIMEOUT_MS = 60_000;
const OTHER_SESSIONS = `SELECT FROM pg_stat_activity
  WHERE datname = current_database() AND backend_type = 'client backend' AND pid <> pg_backend_pid()`;

const newDirectory = temporaryDirectories();
const start = nodeProcesses();

describe('the outbox example', () => {
  let server: PostgresServer;
  beforeAll(async () => {
    server = await PostgresServer.start();
  });
  afterAll(async () => {
    await server.stop();
  });

  it(
    'mails committed orders once, even one from just before a kill, and none that were rolled back',
    async () => {
      const url = await server.createDatabase();
      const options = { cwd: await newDirectory(), env: { DATABASE_URL: url } };
      const order = async (to: string, body: object): Promise<Response> =>
        fetch(to, { method: 'POST', headers: { 'content-type': 'application/json' }, body: JSON.stringify(body) });

      const first = start(EXAMPLE, options);
      const [, orders = ''] = await first.printed(/(http:\S+\/orders)\n/);
      expect((await order(orders, { item: 'cake', isDeclined: true })).status).toBe(400);
      expect((await order(orders, { item: 'tea' })).status).toBe(201);
      await first.printed(/mailed {3}order \S+: tea\n/);
      expect((await order(orders, { item: 'coffee' })).status).toBe(201);
      await first.end('SIGKILL');

      const client = new Client({ connectionString: url });
      await client.connect();
      // PostgreSQL finishes the statements that the process has sent, so a claim can commit after the kill.
      await until(async () => (await client.query(OTHER_SESSIONS)).rowCount === 0);
      // Expire any claim, as if the process had died between the commit and the publish. The schema requires both times
      // to be equal, which two readings of clock_timestamp() are only by chance.
      await client.query(
        `UPDATE mmmq_outbox.outbox_delivery SET claim_until = now(), eligible_at = now() WHERE state = 'CLAIMED'`,
      );
      const { rows } = await client.query('SELECT item FROM shop_order ORDER BY item');
      expect(rows).toEqual([{ item: 'coffee' }, { item: 'tea' }]);

      const second = start(EXAMPLE, options);
      const [, again = ''] = await second.printed(/(http:\S+\/orders)\n/);
      // The declined order leaves an idle connection, which then ends as in a restart of the server.
      await order(again, { item: 'cake', isDeclined: true });
      await client.query(OTHER_SESSIONS.replace('SELECT', 'SELECT pg_terminate_backend(pid, 30000)'));
      await until(async () => (await order(again, { item: 'milk' })).status === 201);
      await second.printed(/mailed {3}order \S+: milk\n/);
      const mails = async (): Promise<string[]> =>
        (await client.query<{ item: string }>('SELECT item FROM shop_mail ORDER BY item')).rows.map(({ item }) => item);
      await until(async () => new Set(await mails()).size === 3);
      expect(await mails()).toEqual(['coffee', 'milk', 'tea']);
      await client.end();
      expect(`${first.output}${second.output}`).not.toContain('cake');
      expect(await second.end('SIGTERM')).toEqual({ code: 0, signal: null });
    },
    TIMEOUT_MS,
  );
});

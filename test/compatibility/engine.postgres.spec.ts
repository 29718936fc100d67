import { afterAll, beforeAll, describe, expect, it } from '@jest/globals';
import { sql, untilTrue } from '../support/postgres-engine.js';
import { PostgresServer } from '../support/postgres-server.js';
import { loadDump } from './database-dump.js';
import { itContinuesTheKilledBroker } from './killed-broker.js';

let server: PostgresServer;
beforeAll(async () => {
  server = await PostgresServer.start();
});
afterAll(() => server.stop());

describe('a PostgreSQL schema that release e32ff646 left after kill -9', () => {
  let url: string;
  const broker = itContinuesTheKilledBroker('e32ff646/postgres-engine.json', async () => {
    url = await server.createDatabase();
    await loadDump(url, 'e32ff646/postgres-engine.sql');
    // The killed node's lease must have expired, even if this machine's clock is behind that of the dump.
    await sql(url, 'UPDATE mmmq_broker.nodes SET expires_at = least(expires_at, now())');
    return { engine: 'postgres', postgres: { url, timeoutMs: 30_000, leaseMs: 60_000 } };
  });

  it('publishes the message that a transaction had staged, once', async () => {
    await untilTrue(async () => (await sql(url, 'SELECT FROM mmmq_broker.staged')).length === 0);
    expect(await broker.messagesOf('stock.held')).toEqual([expect.stringContaining('"id":"staged","content":1')]);
  });
});

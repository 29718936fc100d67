import { afterAll, beforeAll, describe, expect, it } from '@jest/globals';
import { sql, untilTrue } from '../support/postgres-engine.js';
import { PostgresServer } from '../support/postgres-server.js';
import { restoreBroker } from './database-dump.js';
import { type Json, POSTGRES_RELEASES, SHARING_RELEASES } from './fixture.js';
import { itContinuesTheKilledBroker } from './killed-broker.js';
import { itContinuesTheRetries } from './waiting-retries.js';

let server: PostgresServer;
beforeAll(async () => {
  server = await PostgresServer.start();
});
afterAll(() => server.stop());

describe.each(POSTGRES_RELEASES)('a PostgreSQL schema that release %s left after kill -9', (commit) => {
  let url: string;
  const broker = itContinuesTheKilledBroker(`${commit}/postgres-engine.json`, async () => {
    const options = await restoreBroker(server, `${commit}/postgres-engine.sql`);
    url = options.postgres.url;
    return options;
  });

  it('publishes the message that a transaction had staged, once', async () => {
    await untilTrue(async () => (await sql(url, 'SELECT FROM mmmq_broker.staged')).length === 0);
    expect(await broker.messagesOf('stock.held')).toEqual([expect.stringContaining('"id":"staged","content":1')]);
  });

  if (SHARING_RELEASES.includes(commit))
    it('continues a topic whose lock was released early, and publishes a staged batch whole', async () => {
      const read = async (topic: string) => (await broker.messagesOf(topic)).map((text) => JSON.parse(text) as Json);
      await untilTrue(async () => (await sql(url, 'SELECT FROM mmmq_broker.staged')).length === 0);
      expect(await read('stock.moved')).toMatchObject([
        ...[0, 1, 2, 3].map((content) => ({ content })),
        { id: 'typed', key: 'sku', headers: { tenant: 'acme' }, content: 'é 🚚' },
      ]);
      expect(await read('stock.due')).toMatchObject([{ id: 'overdue', content: 2 }]);
    });
});

describe('the waiting retries that release 980e7da0 left in PostgreSQL after kill -9', () => {
  const broker = itContinuesTheRetries('980e7da0/postgres-retries.json', () =>
    restoreBroker(server, '980e7da0/postgres-retries.sql.gz'),
  );

  it('holds new topics for a declared dispatcher that no node runs', async () => {
    await broker.call('POST', 'messages', { topic: 'invoice.sent', content: 1 });
    expect(await broker.call('GET', 'admin/v1/topics/invoice.sent')).toMatchObject({
      heldBy: [{ name: 'absent', offset: 0 }],
    });
  });
});

import { afterAll, expect, it } from '@jest/globals';
import { stopFlushing } from '../queues/support/unflushed-commits.js';
import { newSchemaName, postgresEngine, postgresOptions, sql, untilTrue } from '../support/postgres-engine.js';
import { PostgresServer } from '../support/postgres-server.js';

/** No heartbeat or poll of such a node flushes the WAL during a test. */
const QUIET = { leaseMs: 600_000, pollIntervalMs: 600_000 };

const server = await PostgresServer.startOwn({ autovacuum: 'off', bgwriter_lru_maxpages: 0 });
const url = await server.createDatabase();
afterAll(() => server.stop());

/** Commits 1 in the topics a and b, and then 2 without a sync. @returns the checkpoint of a after a crash */
async function afterCrash(beforeCrash): Promise<unknown> {
  const schema = newSchemaName();
  const engine = postgresEngine(postgresOptions(url, schema, QUIET));
  try {
    await engine.open();
    for (const topic of ['a', 'b']) await (await engine.create(topic)).append([Buffer.from('x'), Buffer.from('y')]);
    const claims = {};
    const membership = await engine.join('d', ['*'], (claim) => (claims[claim.log.topic] = claim));
    await untilTrue(() => Object.keys(claims).length === 2);
    const { a, b } = claims;
    await Promise.all([a, b].map((claim) => claim.commit({ nextOffset: 1 })));

    // From here on, only a commit that waits flushes the WAL.
    const crash = await stopFlushing(url);
    try {
      expect(await a.commitUnsynced({ nextOffset: 2 })).toBe(true);
      expect(await a.load()).toEqual({ nextOffset: 2 });
      await beforeCrash({ engine, membership, a, b });
    } finally {
      await crash();
    }
    return (await sql(url, `SELECT next_offset::integer FROM ${schema}.claims WHERE topic_id = 1`))[0][0];
  } finally {
    await engine.close();
  }
}

it('a crash takes unsynced checkpoints back to the last synced one, also if they shared a transaction', async () => {
  const commitBoth = ({ a, b }) => Promise.all([a, b].map((claim) => claim.commitUnsynced({ nextOffset: 2 })));
  expect(await afterCrash(commitBoth)).toBe(1);
});

it.each([
  ['the same checkpoint with a sync', ({ a }) => a.commit({ nextOffset: 2 })],
  [
    'a sync that shares its transaction with an unsynced commit',
    ({ a, b }) => Promise.all([a.commit({ nextOffset: 2 }), b.commitUnsynced({ nextOffset: 2 })]),
  ],
  ["retention's read of the topic's checkpoints", ({ engine }) => engine.checkpoints('a')],
  ['a trim', ({ a }) => a.log.trim(2)],
  ['a handover', ({ membership }) => membership.leave()],
])('an unsynced checkpoint survives a crash after %s', async (_, beforeCrash) => {
  expect(await afterCrash(beforeCrash)).toBe(2);
});

// The wait for the recovery queries a server that is crashing.
it('a query that the crash cuts off rejects, and causes no unhandled error', async () => {
  const outcome = sql(url, 'SELECT pg_sleep(600)').catch((error) => error.message);
  await untilTrue(async () => (await sql(url, "SELECT FROM pg_stat_activity WHERE wait_event = 'PgSleep'")).length > 0);
  await server.crash();
  expect(await outcome).toMatch(/terminated unexpectedly|ECONNRESET/);
});

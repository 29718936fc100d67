import { afterAll, beforeEach, describe, expect, it, jest } from '@jest/globals';
import { JobDatabase } from '../../src/queues/postgres/job-database.js';
import { type Node, postgresNodes } from '../queues/support/postgres-nodes.js';
import { finishOf, newJob, QUEUE, TAKER } from '../queues/support/store-fixture.js';
import { newSchemaName, sql } from '../support/postgres-engine.js';
import { PostgresServer } from '../support/postgres-server.js';

/* A statement in an SQL function has a fixed cost, which is larger than that of its few rows. */

const DAY_MS = 86_400_000;
const BATCH = 10;
/** As in the tutorial, each completion removes an older job. */
const KEEP = { count: BATCH };

const openNode = postgresNodes();
const server = await PostgresServer.startOwn({
  shared_preload_libraries: 'pg_stat_statements',
  'pg_stat_statements.track': 'all',
});
const { url } = server;
await sql(url, 'CREATE EXTENSION pg_stat_statements');
afterAll(() => server.stop());

let node: Node;

const together = (count: number, call: (index: number) => Promise<unknown>) =>
  Promise.all(Array.from({ length: count }, (_, index) => call(index)));
const add = (count: number) => together(count, () => node.call('addJobs', QUEUE, [newJob('job', '0')]));
const take = (count: number) => together(count, () => node.work('take', QUEUE, TAKER));
const completeAndTake = (taken) =>
  together(taken.length, (index) =>
    node.work('complete', QUEUE, { ...finishOf(taken[index].job.id, true, TAKER), keep: KEEP }, 'null'),
  );

/** @returns the number of statements that the SQL functions run for the work */
async function statementsOf(work: () => Promise<unknown>): Promise<number> {
  await sql(url, 'SELECT pg_stat_statements_reset()');
  await work();
  const [[count]] = await sql(url, 'SELECT sum(calls)::int FROM pg_stat_statements WHERE NOT toplevel');
  return count as number;
}

beforeEach(async () => {
  // A timer starts the recount, which would add its statements to any test.
  jest.spyOn(JobDatabase.prototype, 'recount').mockResolvedValue();
  node = await openNode(url, newSchemaName());
  await node.call('addJobs', QUEUE, [newJob('later', '0', { delay: DAY_MS })]);
  await add(BATCH);
  await completeAndTake(await take(BATCH));
});

describe.each([1, BATCH])('the statements of a step for %i of a queue with kept and delayed jobs', (count) => {
  it('are 16 for adds', async () => {
    expect(await statementsOf(() => add(count))).toBe(16);
  });

  it('are 7 for takes that find no job', async () => {
    expect(await statementsOf(() => take(count))).toBe(7);
  });

  it('are 14 for takes', async () => {
    await add(count);
    expect(await statementsOf(() => take(count))).toBe(14);
  });

  it('are 25, and one for each job, for completions that take the next jobs', async () => {
    await add(2 * count);
    const taken = await take(count);
    expect(await statementsOf(() => completeAndTake(taken))).toBe(25 + count);
    expect(await node.call('count', QUEUE, ['active', 'completed'])).toEqual([count, BATCH]);
  });
});

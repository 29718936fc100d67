import { afterAll, afterEach, beforeAll, beforeEach, describe, expect, it } from '@jest/globals';
import { Client } from 'pg';
import { nextTurn } from '../../src/foundation/common/async/index.js';
import { KnownServer } from '../../src/foundation/common/postgres/index.js';
import { MarkedTransaction } from '../../src/foundation/transactions/index.js';
import { pgTransaction } from '../../src/integrations/outbox/index.js';
import { Gate } from '../support/gate.js';
import { sql } from '../support/postgres-engine.js';
import { PostgresServer } from '../support/postgres-server.js';

const insert = (isMarked: string) => `INSERT INTO calls (name) SELECT $1::text WHERE ${isMarked} RETURNING 1`;
const INSERT = /^INSERT/;
const MARK_CHECK = /^SELECT 1 AS n FROM .* WHERE/;
let postgres: PostgresServer;
let url: string;
let client: Client;

beforeAll(async () => {
  postgres = await PostgresServer.start();
  url = await postgres.createDatabase();
  await sql(url, 'CREATE TABLE calls (id serial, name text)');
});
beforeEach(async () => {
  client = new Client(url);
  await client.connect();
  await client.query('TRUNCATE calls; BEGIN');
});
afterEach(() => client.end());
afterAll(() => postgres.stop());

/** Each read waits for its gate. After a restart, the node knows the server as it was before. */
async function knownServer({ hasRestarted = false } = {}) {
  const reads = [new Gate(), new Gate()];
  const gates = reads.values();
  let isOutdated = hasRestarted;
  const server = new KnownServer(async (text) => {
    if (isOutdated) return [['the server before its restart']];
    const opened = gates.next().value?.opened;
    const rows = await sql(url, text);
    await opened;
    return rows.map(Object.values);
  });
  if (hasRestarted) await server.refresh();
  isOutdated = false;
  const write = (name: string, handle = pgTransaction(client)) =>
    new MarkedTransaction(handle).write(insert, [name], server);
  return { server, reads, write };
}

/** Lets the calls send all that they can. None has more statements in a row than this. */
async function untilQuiet() {
  for (let statements = 0; statements < 4; statements += 1) {
    await client.query('SELECT');
    await nextTurn();
  }
}

async function committed() {
  await client.query('COMMIT');
  return (await client.query('SELECT name FROM calls ORDER BY id')).rows.map(({ name }) => name);
}

/** A handle with a query hook of the application, which runs before the first statement that matches. */
function hooked(pattern: RegExp, hook: () => Promise<unknown>, handle = pgTransaction(client)) {
  let hasRun = false;
  const query: typeof handle.query = async (text, values) => {
    if (!hasRun && pattern.test(text)) {
      hasRun = true;
      await hook();
    }
    return handle.query(text, values);
  };
  return { ...handle, query };
}

describe('the concurrent calls of an untracked transaction', () => {
  it.each([
    ['at startup', false],
    ['after a restart', true],
  ])('keep their order while the node reads its server %s', async (_, hasRestarted) => {
    const { server, reads, write } = await knownServer({ hasRestarted });
    const refreshing = server.refresh();
    const calls = [write('first'), write('second')];
    await untilQuiet();
    reads[0].open();
    await refreshing;
    calls.push(write('third'));
    await untilQuiet();
    reads[1].open();
    await Promise.all(calls);
    expect(await committed()).toEqual(['first', 'second', 'third']);
  });

  it('keep their order if the node learns of a restart between two of them', async () => {
    const { server, reads, write } = await knownServer({ hasRestarted: true });
    const checked = new Gate();
    const learned = new Gate();
    const learn = async () => {
      reads[0].open();
      await server.refresh();
      // By then the first call's statement has left this hook.
      process.nextTick(() => {
        calls.push(write('second'));
        learned.open();
      });
    };
    const slowCheck = hooked(MARK_CHECK, () => checked.opened);
    const calls = [write('first', hooked(INSERT, learn, slowCheck))];
    await learned.opened;
    await untilQuiet();
    checked.open();
    await Promise.all(calls);
    expect(await committed()).toEqual(['first', 'second']);
  });

  it('are all stored if the application awaits only the first one', async () => {
    const { server, reads, write } = await knownServer();
    // With this read on its way, all calls share the next one.
    void server.refresh();
    const calls = [write('first'), write('second'), write('third')];
    await untilQuiet();
    for (const read of reads) read.open();
    await calls[0];
    expect(await committed()).toEqual(['first', 'second', 'third']);
    await Promise.all(calls);
  });

  it.each([
    ['write', 'after', INSERT],
    ['write', 'before', INSERT],
    ['check', 'after', MARK_CHECK],
    ['check', 'before', MARK_CHECK],
  ])('do not wait for a %s whose query hook makes them, if the node learns of a restart %s that', async (...row) => {
    const [, time, pattern] = row;
    const { server, reads, write } = await knownServer({ hasRestarted: true });
    const started = new Gate();
    const learn = () => {
      for (const read of reads) read.open();
      return server.refresh();
    };
    const audit = async () => {
      if (time === 'before') await learn();
      started.open();
      await write('audit');
    };
    const audited = write('audited', hooked(pattern, audit));
    await started.opened;
    await untilQuiet();
    await learn();
    // Once for each call.
    await untilQuiet();
    await untilQuiet();
    expect(await committed()).toEqual(['audit', 'audited']);
    await audited;
  });

  it('go on if a query hook of an earlier one awaits a later one that has begun elsewhere', async () => {
    const { reads, write } = await knownServer({ hasRestarted: true });
    for (const read of reads) read.open();
    const awaitsSecond = hooked(MARK_CHECK, () => second);
    const first = write('first', awaitsSecond);
    const second = write('second');
    await first;
    expect(await committed()).toEqual(['second', 'first']);
  });
});

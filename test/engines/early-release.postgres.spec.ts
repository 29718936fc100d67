import { join } from 'node:path';
import { afterAll, afterEach, beforeEach, describe, expect, it } from '@jest/globals';
import { Client } from 'pg';
import { ErrorCode } from '../../src/foundation/core/index.js';
import { PostgresEngine } from '../../src/engines/postgres/index.js';
import { CuttableProxy } from '../cluster/cuttable-proxy.js';
import { releasedSource } from '../queues/support/released-source.js';
import { freezeWalWriter } from '../queues/support/unflushed-commits.js';
import { newSchemaName, postgresOptions, sql, untilTrue } from '../support/postgres-engine.js';
import { PostgresServer } from '../support/postgres-server.js';

/** No heartbeat or poll of such a node flushes the WAL during a test. */
const QUIET = { leaseMs: 600_000, pollIntervalMs: 600_000 };
const POLLING = { leaseMs: 600_000 };

const { root } = await releasedSource('86050e8a');
const { PostgresEngine: ReleasedEngine } = await import(join(root, 'engines/postgres/index.js'));
const READERS = [
  ['this version', PostgresEngine],
  ['86050e8a', ReleasedEngine],
] as const;

// With this default, a commit waits only if the node asks for it.
const server = await PostgresServer.startOwn({
  autovacuum: 'off',
  bgwriter_lru_maxpages: 0,
  synchronous_commit: 'off',
});
const url = await server.createDatabase();
const stops: (() => Promise<unknown>)[] = [];
let schema: string;
let errors: string[];

beforeEach(() => {
  schema = newSchemaName();
  errors = [];
});
afterEach(async () => {
  for (const stop of stops.splice(0).toReversed()) await stop();
});
afterAll(() => server.stop());

async function node(Engine = PostgresEngine, options = {}) {
  const logger = { log: () => undefined, warn: () => undefined, error: (line) => void errors.push(line) };
  const engine = new Engine(postgresOptions(url, schema, options), logger);
  stops.push(() => engine.close());
  await engine.open();
  return { engine, log: await engine.create('t') };
}

const append = ({ log }, text: string) => log.append([Buffer.from(text)]);
const column = async (query: string) => (await sql(url, query)).flat();
const stored = () => column(`SELECT convert_from(payload, 'UTF8') FROM ${schema}.messages ORDER BY log_offset`);
const isEarly = async () => (await column(`SELECT is_early FROM ${schema}.heads`))[0];
const pidsOf = (condition: string) => column(`SELECT pid FROM pg_stat_activity WHERE ${condition}`);

/** A writer whose next append releases the lock early, after the entries a, b and c. */
async function contended() {
  const writer = await node(PostgresEngine, QUIET);
  const other = await node(PostgresEngine, QUIET);
  await append(writer, 'a');
  await append(other, 'b');
  await append(writer, 'c');
  return writer;
}

/** Nothing flushes the WAL by itself until `crash`. A wait for the flush is blocked until `unblock`. */
async function withoutFlushes() {
  const walWriter = await freezeWalWriter(url);
  let hasCrashed = false;
  stops.push(async () => hasCrashed || process.kill(walWriter, 'SIGCONT'));
  const blocker = new Client(url).on('error', () => undefined);
  await blocker.connect();
  stops.push(() => blocker.end());
  // The first lock holds back the nodes' surveys, whose commits would flush the WAL.
  await blocker.query(`BEGIN; SELECT FROM ${schema}.cluster FOR UPDATE`);
  await blocker.query(`SAVEPOINT barrier; SELECT FROM ${schema}.topics FOR UPDATE`);

  /** The server ends all processes and recovers from the flushed WAL. It keeps its start time. */
  async function crash(): Promise<void> {
    hasCrashed = true;
    process.kill(walWriter, 'SIGKILL');
    const newWriters = () => pidsOf(`backend_type = 'walwriter' AND pid <> ${walWriter}`).catch(() => []);
    await untilTrue(async () => (await newWriters()).length > 0);
  }
  return { blocker, crash, unblock: () => blocker.query('ROLLBACK TO barrier') };
}

/** Appends d, and stops it between its commits. */
async function betweenCommits(writer) {
  const { crash, unblock } = await withoutFlushes();
  const outcome = append(writer, 'd');
  await untilTrue(async () => (await stored()).includes('d'));
  return { outcome, crash, unblock };
}

const isRefreshed = ({ engine }) =>
  engine.refresh().then(
    () => true,
    () => false,
  );
const untilRefreshed = (each) => untilTrue(() => isRefreshed(each));

describe('an append', () => {
  it('releases the lock early only while other nodes append to its topic', async () => {
    const writer = await contended();
    const marks = [await isEarly()];
    for (const text of ['d', 'e']) {
      await append(writer, text);
      marks.push(await isEarly());
    }
    expect(marks).toEqual([false, true, false]);
  });

  it('keeps the lock on a schema without the migration', async () => {
    const writer = await contended();
    await sql(url, `DELETE FROM ${schema}.broker_version WHERE version = -6`);
    expect([await append(writer, 'd'), await isEarly()]).toEqual([{ offsets: [3] }, false]);
  });

  it('has an unknown outcome if the disk is full at its second commit', async () => {
    const writer = await contended();
    await sql(
      url,
      `SET search_path = ${schema}; ALTER TABLE topics RENAME TO hidden;
      CREATE FUNCTION is_full() RETURNS boolean LANGUAGE plpgsql AS 'BEGIN RAISE disk_full; END';
      CREATE VIEW topics AS SELECT * FROM hidden WHERE is_full()`,
    );
    expect(await append(writer, 'd')).toMatchObject({ offsets: [], failure: { code: ErrorCode.APPEND_FAILED } });
    expect(await stored()).toEqual(['a', 'b', 'c', 'd']);
  });

  it('is durable when it is acknowledged', async () => {
    const { outcome, crash, unblock } = await betweenCommits(await contended());
    await unblock();
    expect(await outcome).toEqual({ offsets: [3] });
    await crash();
    expect(await stored()).toEqual(['a', 'b', 'c', 'd']);
  });
});

describe("while another session has locked the topic's row of topics", () => {
  it.each(['an append', 'a poll'])('%s still waits for the flush', async (call) => {
    const writer = await contended();
    await writer.engine.create('other');
    const reader = await node(PostgresEngine, QUIET);
    const { crash, unblock, blocker } = await withoutFlushes();
    await unblock();
    await blocker.query(`SELECT FROM ${schema}.topics WHERE name = 't' FOR UPDATE`);
    if (call === 'an append') {
      await append(writer, 'd');
    } else {
      // The first commit of a writer that then dies.
      await sql(url, `SET search_path = ${schema}; SELECT append(1, '{d}', '{0}', NULL, NULL, NULL)`);
      await reader.engine.refresh();
    }
    await crash();
    expect([await stored(), await column(`SELECT topic_id FROM ${schema}.heads WHERE is_early`)]).toEqual([
      ['a', 'b', 'c', 'd'],
      [1],
    ]);
  });
});

describe.each(READERS)('a crash between the two commits, next to a node of %s', (_, Engine) => {
  it('takes back an entry that no node has seen', async () => {
    const writer = await contended();
    const reader = await node(Engine, POLLING);
    const { outcome, crash } = await betweenCommits(writer);
    await untilTrue(async () => (await pidsOf("wait_event_type = 'Lock' AND query LIKE '%changes(%'")).length > 0);
    await crash();

    expect(await outcome).toMatchObject({ offsets: [], failure: { code: ErrorCode.APPEND_FAILED } });
    expect(await stored()).toEqual(['a', 'b', 'c']);
    await untilRefreshed(reader);
    expect([writer.log.nextOffset, reader.log.nextOffset]).toEqual([3, 3]);
    await untilTrue(async () => (await append(reader, 'e')).offsets.length > 0);
    expect(await stored()).toEqual(['a', 'b', 'c', 'e']);
  });

  it.each(['a poll', 'a duplicate'])('keeps an entry that %s has seen, though its writer is gone', async (seer) => {
    const writer = await contended();
    const reader = await node(Engine, QUIET);
    const withId = { idOf: () => 'id', checkedTo: 3 };
    const { outcome, crash, unblock } = await betweenCommits({
      log: { append: (payloads) => writer.log.append(payloads, withId) },
    });
    const blocked = "wait_event_type = 'Lock' AND query LIKE '%FOR KEY SHARE%'";
    await untilTrue(async () => (await pidsOf(blocked)).length > 0);
    await sql(url, `SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE ${blocked}`);
    expect(await outcome).toMatchObject({ failure: { code: ErrorCode.APPEND_FAILED } });
    await unblock();

    const seen =
      seer === 'a poll' ? await reader.engine.refresh() : await reader.log.append([Buffer.from('d')], withId);
    expect([seen?.voided?.size, reader.log.nextOffset]).toEqual([seer === 'a poll' ? undefined : 1, 4]);
    await crash();
    expect(await stored()).toEqual(['a', 'b', 'c', 'd']);
  });
});

describe('an entry that a synchronous standby lacks', () => {
  it('is neither acknowledged nor seen, also after a failover', async () => {
    const proxy = await CuttableProxy.start(Number(new URL(url).port));
    stops.push(() => proxy.stop());
    const writer = await contended();
    const failOver = await server.local.backUp();
    await untilRefreshed(writer);
    const address = Object.assign(new URL(url), { port: proxy.port }).href;
    const reader = await node(PostgresEngine, { ...POLLING, url: address });
    // The copy does not have this setting.
    await sql(url, "ALTER SYSTEM SET synchronous_standby_names = 'absent'");
    await sql(url, 'SELECT pg_reload_conf()');
    // Sessions wait once the checkpointer has applied it, which it does before a checkpoint.
    await untilTrue(async () => (await column('SHOW synchronous_standby_names'))[0] === 'absent');
    await sql(url, 'CHECKPOINT');

    const outcome = append(writer, 'd');
    const waitsOf = (lock: string) => `wait_event = 'SyncRep' AND pid IN (SELECT pid FROM pg_locks WHERE ${lock})`;
    const readerWaits = waitsOf("locktype = 'advisory'");
    const writerWaits = waitsOf(`relation = '${schema}.topics'::regclass AND mode = 'RowShareLock'`);
    await untilTrue(async () => (await pidsOf(readerWaits)).length > 0 && (await pidsOf(writerWaits)).length > 0);
    expect(await stored()).toEqual(['a', 'b', 'c', 'd']);
    await sql(url, `SELECT pg_cancel_backend(pid) FROM pg_stat_activity WHERE ${writerWaits}`);
    expect(await outcome).toMatchObject({ offsets: [], failure: { code: ErrorCode.APPEND_FAILED } });

    // As through a pooler, the reader's next attempt reaches the new primary.
    proxy.cut();
    await failOver();
    proxy.heal();
    await untilTrue(async () => reader.log.nextOffset > 3 || (await isRefreshed(reader)));
    expect([writer.log.nextOffset, reader.log.nextOffset]).toEqual([3, 3]);
    expect(await stored()).toEqual(['a', 'b', 'c']);
  });
});

describe('nodes of 86050e8a', () => {
  it('append and read without a failure while new nodes migrate the schema and join them', async () => {
    const owner = await node(ReleasedEngine);
    // This role gets no permission for what the migration creates.
    const role = await server.createRole(url);
    for (const what of ['USAGE ON', 'ALL ON ALL TABLES IN', 'USAGE ON ALL SEQUENCES IN'])
      await sql(url, `GRANT ${what} SCHEMA ${schema} TO ${role.name}`);
    await sql(url, 'ALTER DEFAULT PRIVILEGES REVOKE EXECUTE ON FUNCTIONS FROM PUBLIC');
    stops.push(() => sql(url, 'ALTER DEFAULT PRIVILEGES GRANT EXECUTE ON FUNCTIONS TO PUBLIC'));
    const nodes = [owner, await node(ReleasedEngine, { url: role.url })];

    const acknowledged: string[] = [];
    const failures: unknown[] = [];
    const load = { isOn: true };
    const appendInTurn = async (each, name: number): Promise<void> => {
      for (let n = 0; load.isOn; n += 1) {
        const { offsets, failure } = await append(each, `${name}.${n}`);
        if (failure === undefined) acknowledged[offsets[0]] = `${name}.${n}`;
        else failures.push(failure);
      }
    };
    const loops = nodes.map(appendInTurn);
    stops.push(async () => {
      load.isOn = false;
      await Promise.all(loops);
    });
    await untilTrue(() => acknowledged.length > 20);
    for (const name of [2, 3]) {
      nodes.push(await node());
      loops.push(appendInTurn(nodes[name], name));
    }
    await untilTrue(isEarly);
    const joinedAt = acknowledged.length;
    await untilTrue(() => acknowledged.length > joinedAt + 200);
    load.isOn = false;
    await Promise.all(loops);

    expect([failures, errors]).toEqual([[], []]);
    for (const { engine, log } of nodes) {
      await engine.refresh();
      const entries = await log.read(0, { maxCount: 10_000, maxBytes: 1e6 });
      expect(entries.map(({ payload }) => String(payload))).toEqual(acknowledged.slice(0, 10_000));
    }
  });
});

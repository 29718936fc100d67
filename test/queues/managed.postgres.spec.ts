import { join } from 'node:path';
import { afterAll, afterEach, beforeEach, describe, expect, it, jest } from '@jest/globals';
import { Client } from 'pg';
import { WaitEnd } from '../../src/foundation/common/async/index.js';
import { Database } from '../../src/engines/postgres/database.js';
import { QUEUES as MIGRATION_3 } from '../../src/engines/postgres/schema/0003-queues.sql.js';
import { JobDatabase } from '../../src/jobs/queues/postgres/job-database.js';
import { JobNotifications } from '../../src/jobs/queues/postgres/job-notifications.js';
import { NodeRegistry } from '../../src/jobs/queues/postgres/node-registry.js';
import { JOB_MIGRATIONS } from '../../src/jobs/queues/postgres/schema/migrations.js';
import { prepareQueues } from '../../src/jobs/queues/postgres/schema/prepare-queues.js';
import { LocalPgBouncer } from '../postgres/local-pgbouncer.js';
import { runProgram } from '../postgres/local-postgres.js';
import { readTexts } from '../support/file-engine.js';
import { newSchemaName, postgresEngine, postgresOptions, sql, untilTrue } from '../support/postgres-engine.js';
import { PostgresServer } from '../support/postgres-server.js';
import { temporaryDirectories } from '../support/temporary-directory.js';
import { until } from '../support/until.js';
import { postgresNodes } from './support/postgres-nodes.js';
import { finishOf, newJob, QUEUE, TAKER } from './support/store-fixture.js';

const SILENT = { log: () => undefined, warn: () => undefined, error: () => undefined };
const WORKER = { id: 1, address: 'host:1', queue: QUEUE, name: 'worker', isWorker: true, connectedAtMs: 0 };

const stops = [];
afterEach(() => void jest.restoreAllMocks());
const openNode = postgresNodes();
const newDirectory = temporaryDirectories();
// Its own, because the tests count all transaction ids of the server.
const server = await PostgresServer.startOwn({ fsync: 'off', autovacuum: 'off' });
const url = await server.createDatabase();
let schema;

beforeEach(() => void (schema = newSchemaName()));
afterEach(async () => {
  for (const stop of stops.splice(0).toReversed()) await stop();
});
afterAll(() => server.stop());

const valueOf = async (text, at = url) => (await sql(at, text))[0]?.[0];
const add = async (node, queue = QUEUE) => (await node.call('addJobs', queue, [newJob('job', '0')]))[0];

async function open(at = url, more = {}) {
  const node = await openNode(at, schema, more);
  stops.push(() => node.close());
  return node;
}

async function openEngine(at = url, more = {}, logged = []) {
  const engine = postgresEngine(postgresOptions(at, schema, more), logged);
  stops.push(() => engine.close());
  await engine.open();
  return engine;
}

async function connect(at = url) {
  const client = new Client({ connectionString: at });
  await client.connect();
  stops.push(() => client.end());
  return client;
}

/** Makes the node wait like an idle worker. @returns its notifications, once it has decided whether to listen */
async function idle(node) {
  const connects = jest.spyOn(JobNotifications.prototype, 'connect');
  const end = new WaitEnd();
  stops.push(() => end.end());
  void node.store.waitForWork('bull:idle', 600_000, end);
  await until(() => connects.mock.calls.length > 0);
  const [notifications] = connects.mock.contexts;
  await connects.mock.results[0].value;
  connects.mockRestore();
  return notifications;
}

describe('a limit on connections', () => {
  async function roleWith(limit) {
    const role = await server.createRole(url);
    await sql(url, `ALTER ROLE ${role.name} CONNECTION LIMIT ${limit}`);
    await sql(url, `CREATE SCHEMA ${schema} AUTHORIZATION ${role.name}`);
    return role;
  }
  const addToSixQueues = (node) =>
    Promise.all(
      Array.from({ length: 6 }, async (_, queue) => {
        for (let count = 1; count <= 5; count += 1) expect(await add(node, `bull:${queue}`)).toBe(String(count));
      }),
    );

  it('rejects no call of the jobs and topics that share two connections', async () => {
    const role = await roleWith(2);
    const logged = [];
    const engine = await openEngine(role.url, { maxConnections: 10 }, logged);
    const publish = async (topic) => {
      const log = await engine.create(topic);
      for (const text of 'abc') await log.append([Buffer.from(text)]);
      expect(await readTexts(log)).toEqual(['a', 'b', 'c']);
    };
    const queues = await open(role.url);
    await Promise.all([addToSixQueues(queues), ...Array.from('uvwxyz', publish)]);
    expect(logged.filter((line) => line.includes('failed'))).toEqual([]);
  });

  it('makes a call wait for another process, and then names the remedy', async () => {
    const role = await roleWith(1);
    const other = await connect(role.url);
    await expect(open(role.url, { timeoutMs: 300 })).rejects.toThrow(/too many connections.*postgres.maxConnections/);
    const connects = jest.spyOn(Client.prototype, 'connect');
    const opening = open(role.url);
    await untilTrue(() => connects.mock.calls.length > 1);
    await other.end();
    expect(await add(await opening)).toBe('1');
  });

  it('takes the connection for LISTEN back if the calls have none', async () => {
    // With a limit from the start, the calls could take all connections before the node listens.
    const role = await roleWith(-1);
    const node = await open(role.url);
    await add(node);
    expect((await idle(node)).isListening).toBe(true);
    await sql(url, `ALTER ROLE ${role.name} CONNECTION LIMIT 1`);
    const others = "FROM pg_stat_activity WHERE usename = $1 AND query NOT LIKE 'LISTEN%'";
    await sql(url, `SELECT pg_terminate_backend(pid) ${others}`, [role.name]);
    expect(await add(node)).toBe('2');
  });

  it.each([1, 2, 3])('of %i in the options is kept', async (maxConnections) => {
    const role = await roleWith(-1);
    const node = await open(role.url, { maxConnections });
    expect((await idle(node)).isListening).toBe(maxConnections === 3);
    await addToSixQueues(node);
    const count = await valueOf(`SELECT count(*)::int FROM pg_stat_activity WHERE usename = '${role.name}'`);
    expect(count).toBeLessThanOrEqual(maxConnections);
  });
});

describe('a time without writes that outlasts the lock of a job', () => {
  const LOCK_MS = 3_000;
  const hasExpired = () => valueOf(`SELECT lock_until < ${schema}.clock_us() / 1000 FROM ${schema}.job_rows`);

  async function readOnly() {
    const set = async (value) => {
      await sql(url, `ALTER SYSTEM SET default_transaction_read_only = ${value}`);
      await sql(url, 'SELECT pg_reload_conf()');
      await untilTrue(async () => (await valueOf('SHOW default_transaction_read_only')) === value);
    };
    await set('on');
    stops.push(() => set('off'));
    return () => set('off');
  }
  async function lockedTable() {
    const client = await connect();
    await client.query(`BEGIN; LOCK TABLE ${schema}.job_rows IN EXCLUSIVE MODE`);
    return () => client.query('COMMIT');
  }

  async function withActiveJob() {
    // A recent start of the server would excuse the lock.
    await untilTrue(() => valueOf(`SELECT now() - pg_postmaster_start_time() > interval '${LOCK_MS}ms'`));
    const [holder, other] = [await open(), await open()];
    await add(holder);
    await holder.work('take', QUEUE, { ...TAKER, lockMs: LOCK_MS });
    return { holder, other };
  }

  it.each([
    ['a read-only database', readOnly],
    ['a locked table', lockedTable],
  ])('lets the holder finish the job: %s', async (_, begin) => {
    const { holder, other } = await withActiveJob();
    await idle(other);
    const end = await begin();
    const renewal = holder.work('extendLocks', QUEUE, [['1', TAKER.token]], LOCK_MS);
    await untilTrue(hasExpired);
    const finish = holder.work('complete', QUEUE, finishOf('1', true), '1');
    await end();
    expect((await Promise.all([renewal, finish]))[0]).toEqual([]);
    expect(await other.call('getState', QUEUE, '1')).toBe('completed');
  });

  it.each([
    ['a read-only database', readOnly],
    ['a locked table', lockedTable],
  ])('gives the holder one lock duration afterwards: %s', async (_, begin) => {
    const { other } = await withActiveJob();
    await idle(other);
    const end = await begin();
    await untilTrue(hasExpired);
    await end();
    expect(await other.work('recoverStalled', QUEUE, 1)).toEqual([]);
    await untilTrue(async () => (await other.work('recoverStalled', QUEUE, 1)).length > 0);
  });

  it('is noticed by a check that begins in it', async () => {
    const { other } = await withActiveJob();
    const end = await lockedTable();
    await untilTrue(hasExpired);
    const check = other.work('recoverStalled', QUEUE, 1);
    await untilTrue(() =>
      valueOf(`SELECT bool_or(now() - query_start > '1s') FROM pg_stat_activity WHERE wait_event = 'relation'`),
    );
    await end();
    expect(await check).toEqual([]);
  });
});

describe('a migration by the owner', () => {
  async function roleWithFewRights() {
    const role = await server.createRole(url);
    const grants = [
      'USAGE ON',
      'SELECT, INSERT, UPDATE, DELETE ON ALL TABLES IN',
      'USAGE, SELECT ON ALL SEQUENCES IN',
      'EXECUTE ON ALL FUNCTIONS IN',
    ];
    for (const grant of grants) await sql(url, `GRANT ${grant} SCHEMA ${schema} TO ${role.name}`);
    await sql(url, `REVOKE ALL ON ALL FUNCTIONS IN SCHEMA ${schema} FROM PUBLIC`);
    await sql(url, 'ALTER DEFAULT PRIVILEGES REVOKE EXECUTE ON FUNCTIONS FROM PUBLIC');
    stops.push(() => sql(url, 'ALTER DEFAULT PRIVILEGES GRANT EXECUTE ON FUNCTIONS TO PUBLIC'));
    return role;
  }
  async function migrate(migrations) {
    const database = new Database(postgresOptions(url, schema), SILENT);
    await prepareQueues(database, SILENT, migrations).finally(() => database.close());
  }

  it('lets a process of version 0.2 go on without UPDATE on sequences', async () => {
    await (await openEngine()).create('@queues');
    await sql(url, `SET search_path = ${schema}; ${MIGRATION_3}; INSERT INTO broker_version VALUES (-3)`);
    const older = await connect((await roleWithFewRights()).url);
    await older.query(`SET search_path = ${schema}`);
    await migrate(JOB_MIGRATIONS);
    const { rows } = await older.query("SELECT append_queues(0, 0, NULL, NULL, '{entry}', '{0}', NULL) AS result");
    expect(rows[0].result).toHaveProperty('storedTo');
  });

  it('gives a running role the new tables, sequences and functions, and nobody else', async () => {
    await migrate(JOB_MIGRATIONS.slice(0, 2));
    const role = await roleWithFewRights();
    const later = `CREATE SEQUENCE job_numbers; CREATE TABLE job_later (n bigint);
      CREATE FUNCTION job_note_it() RETURNS void LANGUAGE sql
      AS $f$ INSERT INTO ${schema}.job_later SELECT nextval('${schema}.job_numbers') $f$`;
    await migrate([...JOB_MIGRATIONS, { version: -101, sql: later }]);
    await sql(role.url, `SELECT ${schema}.job_note_it()`);
    expect(await add(await open(role.url))).toBe('1');
    expect(await valueOf(`SELECT has_function_privilege('public', '${schema}.job_note_it()', 'EXECUTE')`)).toBe(false);
    await expect(sql(role.url, `TRUNCATE ${schema}.job_later`)).rejects.toThrow('permission denied');
  });
});

describe('our own empty tables', () => {
  const versions = (at = url) => sql(at, `SELECT version FROM ${schema}.broker_version ORDER BY 1`);
  const truncate = async (condition) => {
    const names = `SELECT string_agg(schemaname || '.' || tablename, ',') FROM pg_tables
      WHERE schemaname = '${schema}'`;
    await sql(url, `TRUNCATE ${await valueOf(`${names} AND ${condition}`)} RESTART IDENTITY`);
  };
  async function expectWorking(at) {
    const logged = [];
    const log = await (await openEngine(at, {}, logged)).create('topic');
    await log.append([Buffer.from('new')]);
    expect([await readTexts(log), await add(await open(at))]).toEqual([['new'], '1']);
    expect(logged.join()).not.toContain('migration');
  }
  async function fill() {
    const engine = await openEngine();
    await (await engine.create('topic')).append([Buffer.from('old')]);
    await engine.close();
    const node = await open();
    await add(node);
    return node;
  }

  it('are initialized again after pg_dump --schema-only', async () => {
    await fill();
    const [dump, copy] = [join(await newDirectory(), 'dump'), await server.createDatabase()];
    await runProgram('pg_dump', ['-Fc', '--schema-only', '-n', schema, '-f', dump, url]);
    await runProgram('pg_restore', ['-d', copy, dump]);
    await expectWorking(copy);
    expect(await versions(copy)).toEqual(await versions());
  });

  it.each([
    ['all tables', 'true'],
    ['all but the versions', "tablename <> 'broker_version'"],
  ])('are initialized again after a TRUNCATE of %s, by a role that owns none', async (_, condition) => {
    await (await fill()).close();
    const before = await versions();
    const role = await server.createRole(url);
    for (const objects of ['SCHEMA', 'ALL TABLES IN SCHEMA', 'ALL SEQUENCES IN SCHEMA'])
      await sql(url, `GRANT ALL ON ${objects} ${schema} TO ${role.name}`);
    await truncate(condition);
    await expectWorking(role.url);
    expect(await versions()).toEqual(before);
  });

  it('are initialized again by a node that is running', async () => {
    const node = await fill();
    await truncate('true');
    const id = await add(node);
    expect(await node.call('listIds', QUEUE, ['waiting'], 0, -1, true)).toEqual([[id]]);
  });

  it('are initialized again by the check that precedes a call in a transaction', async () => {
    const opens = jest.spyOn(JobDatabase.prototype, 'identity');
    await fill();
    const [database] = opens.mock.contexts;
    await truncate('true');
    database.reopen();
    await database.identity();
    expect(await valueOf(`SELECT count(*)::int FROM ${schema}.job_store`)).toBe(1);
  });

  it.each(['cluster', 'job_store'])('are left alone if only %s is empty', async (table) => {
    await (await fill()).close();
    await truncate(`tablename = '${table}'`);
    await expect(open()).rejects.toThrow(`has data, but its table ${table} is empty; restore a backup`);
  });

  it('are left alone while a restore has not loaded the rows', async () => {
    await fill();
    const [dump, copy] = [join(await newDirectory(), 'dump'), await server.createDatabase()];
    await runProgram('pg_dump', ['-Fc', '-n', schema, '-f', dump, url]);
    await runProgram('pg_restore', ['--section=pre-data', '-d', copy, dump]);
    await expect(open(copy)).rejects.toThrow('wait until the restore has ended');
    await runProgram('pg_restore', ['--section=data', '--section=post-data', '-d', copy, dump]);
    expect(await add(await open(copy))).toBe('2');
  });
});

describe('a pooler, which invents process ids', () => {
  async function through(mode, size) {
    const pooler = await LocalPgBouncer.start(url, mode, size);
    stops.push(() => pooler.stop());
    return pooler.url;
  }

  it('passes notifications on in session mode', async () => {
    const node = await open(await through('session', 5), { pollIntervalMs: 600_000 });
    await add(node);
    const notifications = await idle(node);
    const received = jest.spyOn(notifications.listener, 'onNotification');
    await add(await open(), 'bull:idle');
    await untilTrue(() => received.mock.calls.length > 0);
    expect(notifications.isListening).toBe(true);
  });

  it('gets no setting or lock, which a change to transaction mode would leave to other clients', async () => {
    const pooler = await LocalPgBouncer.start(url, 'session', 5);
    stops.push(() => pooler.stop());
    const notifications = await idle(await open(pooler.url));
    expect(notifications.isListening).toBe(true);
    await pooler.setMode('transaction');
    // One query, because the pooler gives the session to others after it.
    const { rows } = await notifications.client.query(`
      SELECT name FROM pg_settings WHERE source = 'session' AND name <> 'application_name'
      UNION ALL SELECT locktype FROM pg_locks WHERE locktype = 'advisory' AND pid = pg_backend_pid()
      UNION ALL SELECT 'listening' FROM pg_listening_channels()`);
    expect(rows).toEqual([{ name: 'listening' }]);
  });

  it.each([1, 3])('fails the trial in transaction mode with %i sessions, and none is left listening', async (size) => {
    const pooled = await through('transaction', size);
    const node = await open(pooled);
    await Promise.all(Array.from({ length: size }, () => sql(pooled, 'SELECT pg_sleep(0.1)')));
    const notifications = await idle(node);
    expect([notifications.isListening, notifications.canListen]).toEqual([false, false]);
    // On a busy pooler, the first checks can pass by chance.
    expect(await notifications.receivesTrial(await connect(pooled)).catch(() => false)).toBe(false);
    for (let count = 0; count < 2 * size; count += 1)
      expect(await sql(pooled, 'SELECT pg_listening_channels()')).toEqual([]);
  });
});

describe('an idle worker', () => {
  const nextXid = () => valueOf('SELECT pg_snapshot_xmax(pg_current_snapshot())::text');
  const expireRows = () => sql(url, `UPDATE ${schema}.job_nodes SET expires_at = now() - interval '1 hour'`);

  /** @returns the node, and a function that does what it does every five seconds */
  async function idleWorker(more) {
    const renewals = jest.spyOn(NodeRegistry.prototype, 'renew');
    const node = await open(url, more);
    const [registry] = renewals.mock.contexts;
    renewals.mockRestore();
    await add(node, 'bull:other');
    await node.store.connect(WORKER);
    await idle(node);
    return { node, renew: () => registry.renew() };
  }

  it('writes nothing, and is listed until its session ends', async () => {
    const { node, renew } = await idleWorker();
    const other = await open();
    await expireRows();
    const before = await nextXid();
    await renew();
    await node.work('take', QUEUE, TAKER);
    await node.work('take', 'bull:idle', TAKER);
    await node.work('recoverStalled', 'bull:other', 1);
    expect([await other.store.clients(), await nextXid()]).toEqual([[WORKER], before]);
    // A closed node leaves its row, as a killed one does.
    await node.close();
    await untilTrue(async () => (await other.store.clients()).length === 0);
  });

  it('keeps its row fresh while a worker of version 0.3 runs, which deletes stale ones', async () => {
    const { renew } = await idleWorker();
    const freshRows = () => valueOf(`SELECT count(*)::int FROM ${schema}.job_nodes WHERE expires_at > now()`);
    await expireRows();
    await sql(url, `INSERT INTO ${schema}.job_nodes VALUES (gen_random_uuid(), '[]', now() + interval '15s')`);
    await renew();
    expect(await freshRows()).toBe(2);
    await sql(url, `DELETE FROM ${schema}.job_nodes`);
    await renew();
    expect(await freshRows()).toBe(1);
  });

  it('renews its row if it has no session of its own', async () => {
    const { renew } = await idleWorker({ maxConnections: 2 });
    await expireRows();
    await renew();
    expect(await (await open()).store.clients()).toEqual([WORKER]);
  });
});

describe('a server with fsync off', () => {
  it.each([
    ['is reported', '', 1],
    ['is not reported on Neon', '?options=-c%20neon.timeline_id%3Dabc', 0],
  ])('%s', async (_, parameters, count) => {
    const logged = [];
    await openEngine(url + parameters, {}, logged);
    expect(logged.filter((line) => line.includes('fsync off'))).toHaveLength(count);
  });
});

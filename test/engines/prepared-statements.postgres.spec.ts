import { afterAll, afterEach, beforeAll, beforeEach, describe, expect, it, jest } from '@jest/globals';
import { Client, Connection } from 'pg';
import { COMMIT_AND_CHAIN, Database } from '../../src/engines/postgres/database.js';
import { MAX_PREPARED, MAX_PREPARED_LENGTH } from '../../src/engines/postgres/direct-session.js';
import type { PostgresOptions } from '../../src/engines/postgres/index.js';
import { followsCommit } from '../../src/engines/postgres/pipeline.js';
import { LocalPgBouncer, type PoolMode } from '../postgres/local-pgbouncer.js';
import { newSchemaName, postgresEngine, postgresOptions, sql, untilTrue } from '../support/postgres-engine.js';
import { PostgresServer } from '../support/postgres-server.js';

let server: PostgresServer;
let url: string;
let schema: string;
const stops: (() => Promise<unknown>)[] = [];

beforeAll(async () => {
  server = await PostgresServer.startOwn();
  url = await server.createDatabase();
  // A retry must set its own level before any statement takes a snapshot.
  await sql(url, `ALTER DATABASE ${new URL(url).pathname.slice(1)} SET default_transaction_isolation = serializable`);
});
beforeEach(async () => {
  schema = newSchemaName();
  await sql(url, `CREATE SCHEMA ${schema}; CREATE TABLE ${schema}.notes (n serial)`);
});
afterEach(async () => {
  jest.restoreAllMocks();
  for (const stop of stops.splice(0).toReversed()) await stop();
});
afterAll(() => server.stop());

const SILENT = { log() {}, warn() {}, error() {} };
const INSERT = 'INSERT INTO notes DEFAULT VALUES RETURNING n';
const PREPARED = 'SELECT count(*) FROM pg_prepared_statements';
const SESSION = `SELECT pg_backend_pid(), (${PREPARED}),
  ARRAY(SELECT name FROM pg_settings WHERE source = 'session')`;

/** It has one connection. */
function open(given: Partial<PostgresOptions> = {}): Database {
  const database = new Database(postgresOptions(url, schema, { maxConnections: 1, ...given }), SILENT);
  stops.push(() => database.close());
  return database;
}

/** The texts of the Parse messages that the work sends. */
async function parsedBy(work: () => Promise<unknown>): Promise<string[]> {
  const parse = jest.spyOn(Connection.prototype, 'parse');
  await work();
  const texts = parse.mock.calls.map(([{ text }]) => text);
  parse.mockRestore();
  return texts;
}

describe('a direct connection', () => {
  it('parses nothing for a repeated call, whatever its timeout, and applies the settings', async () => {
    const database = open();
    const text = `SELECT current_schema(), current_setting('enable_seqscan'), current_setting('statement_timeout')`;
    const call = (bytes = 0) => database.transaction([{ text: INSERT }, COMMIT_AND_CHAIN, { text }], { bytes });
    expect((await parsedBy(call)).filter((each) => each.includes('search_path'))).toHaveLength(1);

    const rows: unknown[] = [];
    expect(await parsedBy(async () => rows.push(...(await call(2 ** 21)), ...(await call())))).toEqual([]);
    expect(rows).toEqual([
      [schema, 'off', '32s'],
      [schema, 'off', '30s'],
    ]);
  });

  it('parses nothing for an append and a read', async () => {
    const given = { maxConnections: 3, pollIntervalMs: 600_000, leaseMs: 6_000_000 };
    const engine = postgresEngine(postgresOptions(url, schema, given));
    stops.push(() => engine.close());
    await engine.open();
    const log = await engine.create('t');
    const work = async () => {
      await log.append([Buffer.from('a')]);
      await log.read(0, { maxCount: 10, maxBytes: 1000 });
    };
    await work();
    expect((await parsedBy(work)).filter((text) => /append|read_entries/.test(text))).toEqual([]);
  });

  it('keeps a bounded number of statements, and no long one', async () => {
    const database = open();
    await database.query(PREPARED);
    const before = await database.query(PREPARED);
    await database.query('SELECT 1'.padEnd(MAX_PREPARED_LENGTH + 1));
    expect(await database.query(PREPARED)).toEqual(before);

    for (let n = 0; n < MAX_PREPARED + 10; n += 1) expect(await database.query(`SELECT ${n}`)).toEqual([[`${n}`]]);
    expect(await database.query(PREPARED)).toEqual([[`${MAX_PREPARED}`]]);
  });

  it('follows a reload of synchronous_commit, but never to an unsafe level', async () => {
    const database = open();
    stops.push(() => sql(url, 'ALTER SYSTEM RESET ALL').then(() => sql(url, 'SELECT pg_reload_conf()')));
    const levels = `SELECT reset_val, setting FROM pg_settings WHERE name = 'synchronous_commit'`;
    await database.query(levels);
    for (const [configured, used] of [
      ['remote_apply', 'remote_apply'],
      ['off', 'on'],
    ]) {
      await sql(url, `ALTER SYSTEM SET synchronous_commit = ${configured}`);
      await sql(url, 'SELECT pg_reload_conf()');
      await untilTrue(async () => (await database.query(levels))[0]?.[0] === configured);
      expect(await database.query(levels)).toEqual([[configured, used]]);
    }
  });

  it('serves two schemas in turn if the server allows no second connection', async () => {
    const role = await server.createRole(url);
    const other = newSchemaName();
    await sql(
      url,
      `CREATE SCHEMA ${other}; CREATE TABLE ${other}.notes AS SELECT 'other' AS n;
      INSERT INTO ${schema}.notes VALUES (7); GRANT USAGE ON SCHEMA ${schema}, ${other} TO PUBLIC;
      GRANT SELECT ON ${schema}.notes, ${other}.notes TO PUBLIC; ALTER ROLE ${role.name} CONNECTION LIMIT 1`,
    );
    const [first, second] = [open({ url: role.url }), open({ url: role.url, schema: other })];
    for (let turn = 0; turn < 3; turn += 1) {
      expect(await first.query('SELECT n FROM notes')).toEqual([['7']]);
      expect(await second.query('SELECT n FROM notes')).toEqual([['other']]);
    }
  });
});

describe('no call fails or runs twice', () => {
  it('after DISCARD ALL, and the session then gets nothing that outlasts a call', async () => {
    const connect = jest.spyOn(Client.prototype, 'connect');
    const database = open();
    await database.query(INSERT);
    const client = connect.mock.contexts[0] as Client;
    await client.query('DISCARD ALL');

    for (const n of ['2', '3']) expect(await database.query(INSERT)).toEqual([[n]]);
    const { rows } = await client.query(`SELECT (${PREPARED})::int AS prepared, current_schema()::text AS schema`);
    expect(rows).toEqual([{ prepared: 0, schema: 'public' }]);
  });

  it.each([
    ['result', '(p integer, OUT a integer, OUT b text)', "p, 'new'", ['1', 'new']],
    ['parameter', '(p text) RETURNS integer', 'length(p) + 1', ['2']],
  ])('after a migration has changed the %s of a function', async (_, signature, body, expected) => {
    await sql(url, `CREATE FUNCTION ${schema}.f(p integer) RETURNS integer LANGUAGE sql AS 'SELECT p'`);
    const select = { text: 'SELECT * FROM f($1)', values: [1] };
    const insert = { text: INSERT, isReturned: true };
    const migrate = `DROP FUNCTION ${schema}.f;
      CREATE FUNCTION ${schema}.f${signature} LANGUAGE sql AS $$SELECT ${body}$$`;
    const [alone, chained] = [open(), open()];
    await alone.transaction([select]);
    await chained.transaction([insert, COMMIT_AND_CHAIN, select]);
    await sql(url, migrate);

    expect(await alone.transaction([select])).toEqual([expected]);
    expect(await chained.transaction([insert, COMMIT_AND_CHAIN, select])).toEqual([['2'], expected]);
    expect(await sql(url, `SELECT count(*)::int FROM ${schema}.notes`)).toEqual([[2]]);
    await alone.transaction([select]);
    expect(await parsedBy(() => alone.transaction([select]))).toEqual([]);
    // BEGIN, the settings of a call, COMMIT, the function's call and this query.
    expect(await alone.query(PREPARED)).toEqual([['5']]);
  });

  it('after the server has restarted', async () => {
    const connect = jest.spyOn(Client.prototype, 'connect');
    const database = open();
    await database.query(INSERT);
    await server.crash();
    await untilTrue(() => (connect.mock.contexts[0] as Client).connection.stream.destroyed);
    await database.query(INSERT);
    expect(await database.query('SELECT count(*) FROM notes')).toEqual([['2']]);
  });
});

it('reports that a call has partly committed if its repeated part fails too', async () => {
  const database = open();
  await sql(url, `CREATE TABLE ${schema}.dropped ()`);
  const call = () => database.transaction([{ text: INSERT }, COMMIT_AND_CHAIN, { text: 'SELECT FROM dropped' }]);
  await call();
  await sql(url, `DROP TABLE ${schema}.dropped`);

  const error: unknown = await call().catch((thrown: unknown) => thrown);
  expect([String(error), followsCommit(error)]).toEqual([expect.stringContaining('does not exist'), true]);
  expect(await sql(url, `SELECT count(*)::int FROM ${schema}.notes`)).toEqual([[2]]);
});

describe('the next client of a PgBouncer session finds no setting or statement', () => {
  it.each<PoolMode>(['transaction', 'session'])('if the pooler goes from %s to transaction mode', async (mode) => {
    const pooler = await LocalPgBouncer.start(url, mode, 1);
    stops.push(() => pooler.stop());
    const database = open({ url: pooler.url });
    const call = () => database.query(`SELECT pg_backend_pid(), current_schema(), current_setting('enable_seqscan')`);
    await call();
    await pooler.setMode('transaction');
    await call();

    const [[pid, prepared, settings]] = (await sql(pooler.url, SESSION)) as [[number, string, string[]]];
    // PgBouncer itself sets the name of each client.
    expect([prepared, settings.filter((name) => name !== 'application_name')]).toEqual(['0', []]);
    expect(await call()).toEqual([[`${pid}`, schema, 'off']]);
    expect(await parsedBy(call)).toHaveLength(4);
  });
});

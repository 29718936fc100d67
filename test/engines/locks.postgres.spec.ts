import { once } from 'node:events';
import { type AddressInfo, connect, createServer, type Socket } from 'node:net';
import { afterAll, afterEach, beforeAll, beforeEach, describe, expect, it } from '@jest/globals';
import { Client } from 'pg';
import type { PostgresEngine, PostgresOptions } from '../../src/engines/postgres/index.js';
import { loadDump } from '../compatibility/database-dump.js';
import { newSchemaName, postgresEngine, postgresOptions, sql, untilTrue } from '../support/postgres-engine.js';
import { PostgresServer } from '../support/postgres-server.js';

let server: PostgresServer;
let url: string;
let schema: string;
const stops: (() => Promise<unknown>)[] = [];

beforeAll(async () => {
  server = await PostgresServer.start();
  url = await server.createDatabase();
});
beforeEach(() => void (schema = newSchemaName()));
afterEach(async () => {
  for (const stop of stops.splice(0).toReversed()) await stop();
});
afterAll(() => server.stop());

const A = [Buffer.from('a')];

async function node(given: Partial<PostgresOptions> = {}, logged: string[] = []): Promise<PostgresEngine> {
  const engine = postgresEngine(postgresOptions(url, schema, given), logged);
  stops.push(() => engine.close());
  await engine.open();
  return engine;
}

async function session(text: string, address = url): Promise<Client> {
  const client = new Client({ connectionString: address });
  await client.connect();
  stops.push(() => client.end());
  await client.query(text);
  return client;
}

describe('a lock on the table messages', () => {
  it.each(['ACCESS EXCLUSIVE', 'SHARE'])('in mode %s ends readiness and all appends, until it ends', async (mode) => {
    const engine = await node({ maxConnections: 3, pollIntervalMs: 600_000, leaseMs: 6_000_000 });
    const logs = await Promise.all(['a', 'b', 'c', 'd'].map((topic) => engine.create(topic)));
    await logs[0]?.append(A);
    // Only the poll gets the short timeout, so the appends end with its failure, or not within this test.
    const { options } = (engine as unknown as { database: { options: { timeoutMs: number } } }).database;
    options.timeoutMs = 600_000;
    const holder = await session(`BEGIN; LOCK ${schema}.messages IN ${mode} MODE`);
    // The small ones share a transaction. The large ones have their own, so some calls wait for the one connection.
    const appends = Promise.all(logs.map((log, index) => log.append(index < 2 ? A : [Buffer.alloc(100_000)])));
    const blocked = "SELECT FROM pg_stat_activity WHERE datname = current_database() AND wait_event_type = 'Lock'";
    await untilTrue(async () => (await sql(url, blocked)).length > 0);
    options.timeoutMs = 1000;
    await untilTrue(async () => {
      await engine.refresh().catch(() => undefined);
      return /lock timeout/.test((await engine.problems())[0]?.reason ?? '');
    });
    expect(await appends).toMatchObject(logs.map(() => ({ offsets: [], failure: {} })));
    options.timeoutMs = 30_000;
    await holder.query('COMMIT');
    await untilTrue(async () => (await logs[3]?.append(A))?.offsets.length === 1);
  });
});

describe('a node that is cut off before a COMMIT', () => {
  /** A prepared statement's request has its values, but not its text. */
  const CUT_VALUE = 'cut-off';

  /** A proxy that drops the first request with that value from its COMMIT on, and keeps the server's socket open. */
  async function cutting(): Promise<{ url: string; cut: Socket[]; arm(): void }> {
    const address = new URL(url);
    const [port, host] = [Number(address.port), address.hostname];
    const cut: Socket[] = [];
    let isArmed = false;
    const proxy = createServer((near) => {
      const far = connect(port, host);
      for (const socket of [near, far]) socket.on('error', () => undefined);
      far.pipe(near);
      near.on('close', () => cut.includes(far) || far.destroy());
      near.on('data', (chunk) => {
        if (!isArmed || !chunk.includes(CUT_VALUE)) return void far.write(chunk);
        isArmed = false;
        cut.push(far);
        // Once the COMMIT is prepared, it is the last statement that the request names.
        far.write(chunk.subarray(0, chunk.lastIndexOf(chunk.includes('COMMIT') ? 'COMMIT' : 'mmmq_')));
        near.destroy();
      });
    });
    await once(proxy.listen(0, '127.0.0.1'), 'listening');
    stops.push(() => {
      for (const socket of cut) socket.destroy();
      return once(proxy.close(), 'close');
    });
    address.host = `127.0.0.1:${(proxy.address() as AddressInfo).port}`;
    return { url: address.href, cut, arm: () => void (isArmed = true) };
  }

  it.each<[string, (engine: PostgresEngine) => Promise<unknown>]>([
    ['create_topic(', (engine) => engine.create(CUT_VALUE)],
    ['append(', async (engine) => (await engine.create('t')).append([Buffer.from(CUT_VALUE)])],
  ])('of %s…) does not block the others', async (marker, write) => {
    const through = await cutting();
    const logged: string[] = [];
    const [victim, other] = [await node({ url: through.url }, logged), await node({}, logged)];
    await victim.create('t');
    through.arm();
    await write(victim).catch(() => undefined);
    const stalled = `SELECT FROM pg_stat_activity
      WHERE datname = current_database() AND wait_event = 'ClientRead' AND backend_xid IS NOT NULL
        AND strpos(query, $1) > 0`;
    await untilTrue(async () => (await sql(url, stalled, [marker])).length === 1);

    for (const topic of ['t', 'u']) expect(await (await other.create(topic)).append(A)).toEqual({ offsets: [0] });
    expect(await sql(url, `SELECT name FROM ${schema}.topics ORDER BY id`)).toEqual([['t'], ['u']]);
    await untilTrue(() => logged.some((line) => line.startsWith('ended database session')));
  });

  it("is not confused with an operator's open transaction", async () => {
    const engine = await node();
    const holder = await session(`BEGIN; SELECT FROM ${schema}.cluster FOR UPDATE`);
    const creating = engine.create('t');
    const waitsLong = `SELECT FROM pg_stat_activity
      WHERE datname = current_database() AND wait_event_type = 'Lock' AND query_start < now() - interval '2s'`;
    await untilTrue(async () => (await sql(url, waitsLong)).length > 0);
    expect((await holder.query('COMMIT')).command).toBe('COMMIT');
    await creating;
  });
});

describe('an old snapshot, as that of pg_dump', () => {
  it('lets the 10,000th append read at most three times the pages of the first', async () => {
    await (await node()).create('t');
    await session('BEGIN ISOLATION LEVEL REPEATABLE READ; SELECT 1');
    const writer = await session(`SET search_path = ${schema}; SET synchronous_commit = off;
      SET plan_cache_mode = force_generic_plan; SET enable_seqscan = off; SET enable_bitmapscan = off`);
    const append = `append(1, '{a}', '{0}', '{id}', 1000000, NULL)`;
    const pagesOfAppend = async (): Promise<number> => {
      const { rows } = await writer.query(`EXPLAIN (ANALYZE, BUFFERS, FORMAT JSON) SELECT * FROM ${append}`);
      const { Plan: plan } = rows[0]['QUERY PLAN'][0];
      return plan['Shared Hit Blocks'] + plan['Shared Read Blocks'];
    };
    // A connection's first call also reads the catalog.
    await pagesOfAppend();
    const first = await pagesOfAppend();
    await writer.query(`DO $$ BEGIN FOR n IN 1..10000 LOOP PERFORM ${append}; COMMIT; END LOOP; END $$`);
    await pagesOfAppend();
    expect(await pagesOfAppend()).toBeLessThanOrEqual(3 * first);
  });

  it('only postpones the migration of a schema of release e32ff646, as missing rights do', async () => {
    const address = await server.createDatabase();
    await loadDump(address, 'e32ff646/postgres-engine.sql');
    const role = await server.createRole(address);
    const objects = ['SCHEMA', 'ALL TABLES IN SCHEMA', 'ALL SEQUENCES IN SCHEMA'];
    await sql(address, objects.map((each) => `GRANT ALL ON ${each} mmmq_broker TO ${role.name}`).join(';'));
    const warningsOf = async (given: string): Promise<string[]> => {
      const logged: string[] = [];
      const engine = await node({ url: given, schema: 'mmmq_broker' }, logged);
      expect((await (await engine.create('t')).append(A)).offsets).toHaveLength(1);
      await engine.close();
      return logged.filter((line) => line.includes('optional migration'));
    };
    expect(await warningsOf(role.url)).toEqual([expect.stringContaining('must be owner')]);
    const dump = await session('BEGIN; LOCK mmmq_broker.heads IN ACCESS SHARE MODE', address);
    expect(await warningsOf(address)).toEqual([expect.stringContaining('lock timeout')]);
    await dump.query('COMMIT');
    expect([await warningsOf(address), await warningsOf(role.url)]).toEqual([[], []]);
    // That release starts only if this is 1.
    expect(await sql(address, 'SELECT max(version) FROM mmmq_broker.broker_version')).toEqual([[1]]);
  });
});

import { afterAll, afterEach, beforeAll, beforeEach, describe, expect, it } from '@jest/globals';
import request from 'supertest';
import { type Claim, type Engine, ErrorCode } from '../../src/core/index.js';
import type { PostgresEngine, PostgresOptions } from '../../src/engines/postgres/index.js';
import { HealthModule } from '../../src/index.js';
import { CuttableProxy } from '../cluster/cuttable-proxy.js';
import { LocalPgBouncer } from '../postgres/local-pgbouncer.js';
import { brokerApplication } from '../support/broker-application.js';
import { readTexts } from '../support/file-engine.js';
import { newSchemaName, postgresEngine, postgresOptions, sql, untilTrue } from '../support/postgres-engine.js';
import { PostgresServer } from '../support/postgres-server.js';

let server: PostgresServer;
let url: string;
let schema: string;
const stops: (() => Promise<unknown>)[] = [];

beforeAll(async () => {
  server = await PostgresServer.startOwn();
  url = await server.createDatabase();
});
beforeEach(() => void (schema = newSchemaName()));
afterEach(async () => {
  for (const stop of stops.splice(0).toReversed()) await stop();
});
afterAll(() => server.stop());

const bytes = (...texts: string[]): Buffer[] => texts.map((text) => Buffer.from(text));
const range = (count: number): number[] => Array.from({ length: count }, (_, index) => index);

async function node(given: Partial<PostgresOptions> = {}): Promise<PostgresEngine> {
  const engine = postgresEngine(postgresOptions(url, schema, given));
  stops.push(() => engine.close());
  await engine.open();
  return engine;
}

/** Joins like a dispatcher that has nothing in flight. Returns a function that lists the held claims. */
async function joined(engine: Engine): Promise<() => Claim[]> {
  const claims: Claim[] = [];
  await engine.join('d', ['**'], (claim) => {
    claims.push(claim);
    claim.revoked.addEventListener('abort', () => claim.release());
  });
  return () => claims.filter((claim) => claim.isHeld());
}

async function proxied(): Promise<{ proxy: CuttableProxy; url: string }> {
  const address = new URL(url);
  const proxy = await CuttableProxy.start(Number(address.port));
  stops.push(() => proxy.stop());
  address.port = String(proxy.port);
  return { proxy, url: address.href };
}

describe('the startup of the PostgreSQL engine', () => {
  const failure = (given: Partial<PostgresOptions>): Promise<string> =>
    node(given).then(
      () => 'started',
      (error: Error) => error.message,
    );

  it('creates the schema once when nodes start together', async () => {
    const [first] = await Promise.all(range(6).map(() => node()));
    expect(await first?.nodes()).toHaveLength(6);
  });

  it.each<[string, (address: URL) => void, RegExp]>([
    ['password', (address) => (address.password = 'hunter2'), /password authentication failed/],
    ['database', (address) => (address.pathname = '/missing'), /"missing" does not exist/],
  ])('fails with the remedy for a wrong %s, and without the password', async (_, change, reason) => {
    const address = new URL(url);
    change(address);
    const message = await failure({ url: address.href });
    expect(message).toMatch(reason);
    expect(message).toContain('check mmmq.broker.postgres.url');
    expect(message).not.toContain(address.password);
  });

  it('fails if the server does not respond', async () => {
    const through = await proxied();
    through.proxy.cut();
    expect(await failure({ url: through.url, timeoutMs: 100 })).toMatch(/no response within 100 ms; check mmmq/);
  });

  it('names the grants that make it work', async () => {
    for (const hasSchema of [false, true]) {
      const role = await server.createRole(url);
      const message = await failure({ url: role.url });
      const grant = /run: (GRANT [^,]*)/.exec(message)?.[1] ?? message;
      expect(grant).toContain(hasSchema ? 'GRANT USAGE' : 'GRANT CREATE');
      await sql(url, grant);
      const engine = await node({ url: role.url });
      await (await engine.create('t')).append(bytes('a'));
      const held = await joined(engine);
      await untilTrue(() => held().length === 1);
      await engine.close();
    }
  });

  it('rejects a newer schema, and a schema with other tables', async () => {
    await (await node()).close();
    await sql(url, `INSERT INTO ${schema}.broker_version VALUES (99)`);
    expect(await failure({})).toMatch(/has version 99 .* run the newer version/);
    await sql(url, 'CREATE SCHEMA shop CREATE TABLE messages ()');
    expect(await failure({ schema: 'shop' })).toMatch(/other objects in schema shop; set mmmq.broker.postgres.schema/);
  });
});

describe('several nodes on PostgreSQL', () => {
  it('append without gaps through PgBouncer, whatever the defaults of the database are', async () => {
    const strict = await server.createDatabase();
    const alter = `ALTER DATABASE ${new URL(strict).pathname.slice(1)} SET`;
    await sql(url, `${alter} default_transaction_isolation = serializable; ${alter} synchronous_commit = off`);
    const pooler = await LocalPgBouncer.start(strict, 'transaction', 3);
    stops.push(() => pooler.stop());
    const nodes = await Promise.all(range(3).map(() => node({ url: pooler.url })));
    await sql(
      strict,
      `ALTER TABLE ${schema}.messages ADD durability text DEFAULT current_setting('synchronous_commit')`,
    );
    const logs = await Promise.all(nodes.map((each) => each.create('t')));
    const acknowledged: string[] = [];
    await Promise.all(
      logs.map(async (log, writer) => {
        for (const n of range(30)) {
          const texts = [`${writer}.${n}.a`, `${writer}.${n}.b`];
          const { offsets } = await log.append(bytes(...texts));
          offsets.forEach((offset, index) => (acknowledged[offset] = texts[index] as string));
        }
      }),
    );
    await logs[0]?.refresh();
    expect([acknowledged.length, await readTexts(logs[0] as never)]).toEqual([180, acknowledged]);
    expect(await sql(strict, `SELECT DISTINCT durability FROM ${schema}.messages`)).toEqual([['on']]);
    expect(await sql(pooler.url, 'SHOW enable_seqscan')).toEqual([['on']]);
  });

  it('spread thousands of topics evenly, follow them with one query, and take over at a shutdown', async () => {
    await (await node()).close();
    await sql(
      url,
      `WITH created AS (INSERT INTO ${schema}.topics (name) SELECT 't' || generate_series(1, 3000) RETURNING id)
      INSERT INTO ${schema}.heads (topic_id, first_offset, next_offset) SELECT id, 0, 0 FROM created`,
    );
    const nodes = [await node(), await node(), await node()];
    const held = await Promise.all(nodes.map(joined));
    const counts = (): number[] => held.map((each) => each().length);
    const topics = (): Set<string> => new Set(held.flatMap((each) => each().map(({ log }) => log.topic)));
    await untilTrue(() => topics().size === 3000 && Math.max(...counts()) <= 1100);
    expect(counts().reduce((sum, count) => sum + count)).toBe(3000);

    // A poll reads only the heads that changed after its last snapshot, also beside an old transaction.
    const [[snapshot]] = (await sql(url, 'SELECT pg_current_snapshot()::text')) as [[string]];
    await (await nodes[0]?.create('t7'))?.append(bytes('a'));
    const inSchema = `${url}?options=-csearch_path%3D${schema}`;
    expect(await sql(inSchema, 'SELECT o_name FROM changes($1, 0) OFFSET 1', [snapshot])).toEqual([['t7']]);

    // The lease is longer than the wait.
    await nodes[0]?.close();
    await untilTrue(() => topics().size === 3000);
  });

  it('reject a topic that another node has just created in another case', async () => {
    const [one, other] = [await node(), await node({ pollIntervalMs: 10_000 })];
    await one.create('orders');
    await expect(other.create('Orders')).rejects.toMatchObject({ status: 409 });
  });

  it('take over from a node that is cut off, whose late commit changes nothing', async () => {
    const through = await proxied();
    const first = await node({ url: through.url, leaseMs: 2000 });
    await (await first.create('t')).append(bytes('a', 'b', 'c'));
    const heldByFirst = await joined(first);
    await untilTrue(() => heldByFirst().length === 1);
    const [zombie] = heldByFirst() as [Claim];
    through.proxy.cut();
    const late = zombie.commit({ nextOffset: 1 }).catch((error: unknown) => error);
    const held = await joined(await node());
    await untilTrue(() => held().length === 1);
    expect([zombie.isHeld(), zombie.revoked.aborted]).toEqual([false, true]);
    await held()[0]?.commit({ nextOffset: 3 });
    await held()[0]?.load();
    // Each claim counts its commits from 1, so only the epoch stops this one.
    await sql(url, `UPDATE ${schema}.claims SET revision = 0`);
    through.proxy.heal();
    expect(await late).toMatchObject({ code: ErrorCode.FENCED });
    await untilTrue(async () => (await first.nodes().catch(() => [])).length === 2);
    expect(await first.checkpoints()).toEqual([{ dispatcher: 'd', topic: 't', nextOffset: 3 }]);
  });

  it('see a deletion that is more than 10,000 versions old', async () => {
    const [one, behind] = [await node(), await node({ pollIntervalMs: 10_000 })];
    await one.control.put('job/1', 1);
    await one.control.put('job/2', 2);
    await behind.control.refresh();
    await sql(
      url,
      `SET search_path = ${schema}; SELECT put_control('job/1', NULL, NULL);
      UPDATE cluster SET control_version = control_version + 9999; SELECT put_control('job/3', '3', NULL)`,
    );
    expect(await sql(url, `SELECT key FROM ${schema}.control ORDER BY key`)).toEqual([['job/2'], ['job/3']]);
    await behind.control.refresh();
    expect(behind.control.entries().map(({ key }) => key)).toEqual(['job/2', 'job/3']);
  });
});

describe('a fault of PostgreSQL', () => {
  it('makes publishes and readiness fail with 503 while it hangs, and the node recovers by itself', async () => {
    const through = await proxied();
    const postgres = { url: through.url, schema, timeoutMs: 2000 };
    const { app } = await brokerApplication({
      broker: { engine: 'postgres', postgres },
      metadata: { imports: [HealthModule] },
    });
    stops.push(() => app.close());
    const http = (): ReturnType<typeof request> => request(app.getHttpServer());
    const publish = (id: string): request.Test => http().post('/messages').send({ topic: 't', id, content: id });
    await untilTrue(async () => (await publish('before')).status === 200);
    through.proxy.cut();
    await publish('in-flight').expect(503);
    await untilTrue(async () => (await http().get('/health/ready')).status === 503);
    await publish('rejected').expect(503);
    through.proxy.heal();
    await untilTrue(async () => (await http().get('/health/ready')).status === 200);
    await untilTrue(async () => (await publish('in-flight')).status === 200);
    const ids = await sql(url, `SELECT convert_from(message_id, 'UTF8') FROM ${schema}.messages ORDER BY log_offset`);
    expect(ids.flat()).toEqual(['before', 'in-flight']);
  });

  it('loses no acknowledged message in a crash, after which claims are granted again', async () => {
    const engine = await node();
    const log = await engine.create('t');
    const held = await joined(engine);
    await untilTrue(() => held().length === 1);
    const [before] = held() as [Claim];
    await log.append(bytes('a', 'b'));
    await before.commit({ nextOffset: 1 });
    await server.crash();
    await untilTrue(async () => (await engine.problems()).length === 0 && !before.isHeld() && held().length === 1);
    expect(await log.append(bytes('c'))).toEqual({ offsets: [2] });
    expect([await readTexts(log), await held()[0]?.load()]).toEqual([['a', 'b', 'c'], { nextOffset: 1 }]);
  });

  it('stops a node that has seen commits which a failover has lost', async () => {
    const through = await proxied();
    const engine = await node({ url: through.url });
    const log = await engine.create('t');
    await log.append(bytes('a', 'b'));
    through.proxy.cut();
    await sql(url, `DELETE FROM ${schema}.messages; UPDATE ${schema}.heads SET next_offset = 0, next_position = 0`);
    await server.crash();
    through.proxy.heal();
    await untilTrue(async () => /lost committed messages of topic t/.test((await engine.problems())[0]?.reason ?? ''));
    expect(await log.append(bytes('c'))).toMatchObject({ offsets: [], failure: { code: ErrorCode.APPEND_FAILED } });
    expect(await (await (await node()).create('t')).append(bytes('c'))).toEqual({ offsets: [0] });
  });

  it('that changes or removes a row makes only that entry corrupt', async () => {
    const log = await (await node()).create('t');
    await log.append(bytes('a', 'b', 'c', 'd'));
    await sql(url, `UPDATE ${schema}.messages SET payload = 'x' WHERE log_offset = 0`);
    await sql(url, `DELETE FROM ${schema}.messages WHERE log_offset = 2`);
    expect(await readTexts(log)).toEqual([undefined, 'b', undefined, 'd']);
  });
});

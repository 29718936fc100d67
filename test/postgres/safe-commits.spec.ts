import { afterAll, afterEach, beforeAll, describe, expect, it } from '@jest/globals';
import type { Client } from 'pg';
import { MessageListener } from '../../src/consumer/index.js';
import { type Claim, ErrorCode } from '../../src/core/index.js';
import type { PostgresEngine } from '../../src/engines/postgres/index.js';
import { DispositionApplier } from '../../src/outbox/operator/index.js';
import { ACK, deliver, inboxApplication, listenerOf, shopDatabase } from '../inbox/support/inbox-application.js';
import { LIBRARIES } from '../inbox/support/libraries.js';
import { decision, stoppedHead } from '../outbox/support/decisions.js';
import { ShopDatabase } from '../outbox/support/shop.js';
import { newSchemaName, postgresEngine, postgresOptions, sql, untilTrue } from '../support/postgres-engine.js';
import { PostgresServer } from '../support/postgres-server.js';

let server: PostgresServer;
let url: string;
let client: Client;
const stops: (() => Promise<unknown>)[] = [];

beforeAll(async () => {
  // With these defaults, a commit does not wait for a standby, and the client gets no warning.
  server = await PostgresServer.startOwn({ synchronous_commit: 'local', client_min_messages: 'error', fsync: 'off' });
  ({ url, client } = await shopDatabase(server));
});
afterEach(async () => {
  await requireStandby('');
  for (const stop of stops.splice(0).toReversed()) await stop();
});
afterAll(async () => {
  await client.end();
  await server.stop();
});

const WAITING = "FROM pg_stat_activity WHERE wait_event = 'SyncRep'";
const waiting = async (): Promise<number> => (await client.query(`SELECT ${WAITING}`)).rowCount ?? 0;

async function requireStandby(name: string): Promise<void> {
  await client.query(`ALTER SYSTEM SET synchronous_standby_names = '${name}'`);
  await client.query('SELECT pg_reload_conf()');
}

/** Requires a standby that never connects. The server applies that a little later. */
async function loseStandby(): Promise<void> {
  await requireStandby('absent');
  const write = (): Promise<unknown> => sql(url, 'SET synchronous_commit = on; CREATE TABLE b (); DROP TABLE b');
  await untilTrue(async () => (await cancelled(write())).hasWaited);
  await untilTrue(async () => (await waiting()) === 0);
}

/** Cancels every wait for the standby until the call has ended. */
async function cancelled(call: Promise<unknown>): Promise<{ hasWaited: boolean; outcome: unknown }> {
  let [isOver, hasWaited] = [false, false];
  const outcome = call.catch((error: unknown) => error).finally(() => (isOver = true));
  await untilTrue(async () => {
    if (!isOver && (await client.query(`SELECT pg_cancel_backend(pid) ${WAITING}`)).rowCount !== 0) hasWaited = true;
    return isOver;
  });
  return { hasWaited, outcome: await outcome };
}

const UNSAFE = { message: expect.stringContaining('wait for a synchronous standby was cancelled') };

describe('the engine without its synchronous standby', () => {
  async function node(schema = newSchemaName()): Promise<PostgresEngine> {
    // No heartbeat and no poll comes by itself.
    const engine = postgresEngine(postgresOptions(url, schema, { leaseMs: 600_000, pollIntervalMs: 10_000 }));
    stops.push(() => engine.close());
    await engine.open();
    return engine;
  }

  it('confirms no append, checkpoint or control entry', async () => {
    const engine = await node();
    const log = await engine.create('t');
    const claims: Claim[] = [];
    await engine.join('d', ['t'], (claim) => claims.push(claim));
    await untilTrue(() => claims.length > 0);
    await loseStandby();
    const commit = (claims[0] as Claim).commit({ nextOffset: 0 });
    expect(await cancelled(commit)).toMatchObject({ hasWaited: true, outcome: UNSAFE });
    expect(await cancelled(log.append([Buffer.from('a')]))).toMatchObject({
      outcome: { offsets: [], failure: { code: ErrorCode.APPEND_FAILED, ...UNSAFE } },
    });
    expect(await cancelled(engine.control.put('job/1', 1))).toMatchObject({ outcome: UNSAFE });
  });

  it('shows such an append to no node, so that no retry is acknowledged as a duplicate', async () => {
    const schema = newSchemaName();
    const [one, other] = [await node(schema), await node(schema)];
    const [written, read] = [await one.create('t'), await other.create('t')];
    await loseStandby();
    await cancelled(written.append([Buffer.from('a')]));
    expect(await sql(url, `SELECT FROM ${schema}.messages`)).toHaveLength(1);
    for (const engine of [one, other]) expect(await cancelled(engine.refresh())).toMatchObject({ outcome: UNSAFE });
    expect([written.nextOffset, read.nextOffset, await other.problems()]).toMatchObject([0, 0, [{}]]);

    await requireStandby('');
    await untilTrue(async () => read.nextOffset === 1 && (await other.problems()).length === 0);
    expect(await sql(url, `SELECT FROM ${schema}.claims`)).toEqual([]);
  });
});

describe('the inbox without its synchronous standby', () => {
  it.each(Object.keys(LIBRARIES))('acknowledges neither a message nor its duplicate with %s', async (name) => {
    const library = await (LIBRARIES[name] as (typeof LIBRARIES)[string])(url);
    stops.push(() => library.close());
    let calls = 0;
    const listener = listenerOf(MessageListener('orders', { inbox: 'shop' }), () => void (calls += 1));
    const app = await inboxApplication({ transactions: library.transactions }, { providers: [listener] });
    stops.push(() => app.close());
    await loseStandby();
    // Prisma hides the server's warning, so its commits wait, but a cancellation goes unnoticed.
    const status = /prisma/i.test(name) ? 200 : 503;
    for (const _ of ['new', 'duplicate'])
      expect(await cancelled(deliver(app, { id: name }))).toMatchObject({ hasWaited: true, outcome: { status } });
    await requireStandby('');
    expect([await deliver(app, { id: name }), calls]).toEqual([ACK, 1]);
  });
});

describe('the outbox without its synchronous standby', () => {
  it('confirms no statement, and neither a disposition nor its repetition', async () => {
    const shop = await ShopDatabase.create(server);
    stops.push(() => shop.close());
    const [eventId] = await stoppedHead(shop, 'HOLD');
    const applier = new DispositionApplier(shop.database, 3_600_000);
    const command = decision(eventId);
    await loseStandby();
    // The relay's claim is such a statement, so it publishes no event that a failover could lose.
    const claim = shop.database.run({ name: 'lock', text: 'SELECT FROM outbox_delivery FOR UPDATE' });
    expect(await cancelled(claim)).toMatchObject({ outcome: UNSAFE });
    for (const _ of ['new', 'repeated'])
      expect(await cancelled(applier.apply(command))).toMatchObject({ outcome: UNSAFE });
    await requireStandby('');
    expect(await applier.apply(command)).toMatchObject({ kind: 'applied' });
  });
});

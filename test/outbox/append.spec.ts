import type { INestApplicationContext } from '@nestjs/common';
import { NestFactory } from '@nestjs/core';
import { afterAll, beforeAll, describe, expect, it } from '@jest/globals';
import { Client } from 'pg';
import { DuplicateEventError, DuplicateKind } from '../../src/integrations/outbox/append/index.js';
import { pgTransaction, withTransaction } from '../../src/foundation/transactions/index.js';
import { PostgresServer } from '../support/postgres-server.js';
import { Library, LIBRARIES } from './support/libraries/index.js';
import { draftOf, shopEvent, ShopDatabase } from './support/shop.js';

const INSERT_ORDER = "INSERT INTO public.shop_order VALUES (gen_random_uuid(), 'tea')";

let server: PostgresServer;
let shop: ShopDatabase;
let other: ShopDatabase;
let bareUrl: string;
beforeAll(async () => {
  server = await PostgresServer.start();
  bareUrl = await server.createDatabase();
  [shop, other] = [await ShopDatabase.create(server), await ShopDatabase.create(server)];
  await shop.query('CREATE TABLE IF NOT EXISTS public.shop_order (id text PRIMARY KEY, item text NOT NULL)');
});
afterAll(async () => {
  await Promise.all([shop, other, ...opened].map((each) => each.close()));
  await server.stop();
});

const opened: INestApplicationContext[] = [];
async function openLibrary(name: string, url: string): Promise<Library> {
  const context = await NestFactory.createApplicationContext(LIBRARIES[name]!(url), { logger: false });
  opened.push(context);
  return context.get(Library, { strict: false });
}
const failure = async (work: Promise<unknown>): Promise<unknown> =>
  work.then(
    () => 'it succeeded',
    (error: unknown) => error,
  );

describe.each(Object.keys(LIBRARIES))('an append through %s', (name) => {
  let library: Library;
  let atOther: Library;
  beforeAll(async () => {
    library = await openLibrary(name, shop.url);
    atOther = await openLibrary(name, other.url);
  });

  it('commits with the order, stores the exact bytes and creates a READY delivery [O1]', async () => {
    const event = shopEvent({
      eventId: `${name}-1`,
      aggregate: { type: 'order', id: name, sequence: 3 },
      traceparent: '00-a-b-01',
    });
    await library.takeOrder(`${name}-order-1`, (transaction) => shop.outbox.append(transaction, draftOf(event)));

    expect(await shop.query('SELECT item FROM public.shop_order WHERE id = $1', [`${name}-order-1`])).toEqual([
      { item: 'tea' },
    ]);
    const [stored] = await shop.query<{ envelope_bytes: Buffer }>('SELECT * FROM outbox_event WHERE event_id = $1', [
      event.eventId,
    ]);
    expect(stored?.envelope_bytes.equals(event.envelope)).toBe(true);
    expect(stored).toMatchObject({
      contract_id: event.contractId,
      aggregate_sequence: '3',
      aggregate_event_index: 0,
      partition_key_text: event.partitionKey,
      occurred_at: new Date(event.occurredAt),
      traceparent: '00-a-b-01',
      causation_id: null,
      envelope_sha256: event.envelopeSha256,
      dispatch_authority: 'POLLING_V2',
      transaction_resource_id: shop.resourceId,
    });
    expect(
      await shop.query(
        'SELECT state, eligible_at IS NOT NULL AS is_due, scope_key FROM outbox_delivery WHERE event_id = $1',
        [event.eventId],
      ),
    ).toEqual([{ state: 'READY', is_due: true, scope_key: event.partitionKey }]);
  });

  it('leaves nothing when the transaction is rolled back [O3]', async () => {
    const event = shopEvent({ eventId: `${name}-2` });
    const error = await failure(
      library.takeOrder(`${name}-order-2`, async (transaction) => {
        await shop.outbox.append(transaction, draftOf(event));
        throw new Error('no tea left');
      }),
    );
    expect(String(error)).toContain('no tea left');
    expect(await shop.query('SELECT event_id FROM outbox_event WHERE event_id = $1', [event.eventId])).toEqual([]);
    expect(await shop.query('SELECT event_id FROM outbox_delivery WHERE event_id = $1', [event.eventId])).toEqual([]);
    expect(await shop.query('SELECT id FROM public.shop_order WHERE id = $1', [`${name}-order-2`])).toEqual([]);
  });

  it('is rejected outside a transaction [O5]', async () => {
    const event = shopEvent({ eventId: `${name}-3` });
    expect(await failure(shop.outbox.append(library.outside(), draftOf(event)))).toMatchObject({
      code: 'MMMQ_OUTBOX_TRANSACTION',
      message: expect.stringContaining('outside a transaction'),
    });
    expect(await shop.query('SELECT event_id FROM outbox_event WHERE event_id = $1', [event.eventId])).toEqual([]);
  });

  it('is rejected on a different database and rolls back the order there [O53]', async () => {
    const error = await failure(
      atOther.takeOrder(`${name}-order-4`, (transaction) => shop.outbox.append(transaction, draftOf(shopEvent()))),
    );
    expect(error).toMatchObject({
      code: 'MMMQ_OUTBOX_DATABASE',
      message: expect.stringContaining('a different database'),
    });
    expect(await other.query('SELECT id FROM public.shop_order WHERE id = $1', [`${name}-order-4`])).toEqual([]);
  });

  it('reports a duplicate id and whether the content matches [O60]', async () => {
    const event = shopEvent({ eventId: `${name}-5` });
    const append = (draft = event) =>
      failure(library.takeOrder(`${name}-order-${Math.random()}`, (tx) => shop.outbox.append(tx, draftOf(draft))));
    expect(await append()).toBe('it succeeded');
    expect(await append()).toMatchObject({ code: 'MMMQ_OUTBOX_DUPLICATE', kind: DuplicateKind.SAME_EVENT });
    expect(await append(shopEvent({ eventId: event.eventId, envelope: Buffer.from('{}') }))).toMatchObject({
      kind: DuplicateKind.OTHER_CONTENT,
    });
  });

  it("reports a duplicate position in the aggregate's order [C24]", async () => {
    const aggregate = { type: 'order', id: `taken-${name}`, sequence: 1, eventIndex: 2 };
    const append = () =>
      failure(
        library.takeOrder(`${name}-order-${Math.random()}`, (tx) =>
          shop.outbox.append(tx, draftOf(shopEvent({ aggregate }))),
        ),
      );
    expect(await append()).toBe('it succeeded');
    expect(await append()).toMatchObject({
      kind: DuplicateKind.ORDER_TAKEN,
      message: expect.stringContaining('sequence 1 and index 2'),
    });
  });
});

describe('an append', () => {
  let library: Library;
  beforeAll(async () => {
    library = await openLibrary('pg', shop.url);
  });

  it('reports an id used twice in one transaction', async () => {
    const event = shopEvent();
    const error = await failure(
      library.takeOrder('twice', async (tx) => {
        await shop.outbox.append(tx, draftOf(event));
        await shop.outbox.append(tx, draftOf(event));
      }),
    );
    expect(error).toBeInstanceOf(DuplicateEventError);
    expect(error).toMatchObject({ kind: DuplicateKind.SAME_ID });
  });

  it.each([
    ['resolves if it has written nothing', 'SELECT 1', 'SELECT 1', 'it succeeded'],
    ['rejects if it has written before', INSERT_ORDER, 'SELECT 1', expect.any(DuplicateEventError)],
    ['rejects if it writes beside the append', 'SELECT 1', INSERT_ORDER, expect.any(DuplicateEventError)],
  ])('leaves a caught duplicate to withTransaction, which %s', async (name, before, beside, outcome) => {
    const eventId = name.replaceAll(' ', '-');
    const draft = draftOf(shopEvent({ eventId, aggregate: { type: 'order', id: eventId, sequence: 1 } }));
    const client = new Client({ connectionString: shop.url });
    const transaction = pgTransaction(client);
    await client.connect();
    try {
      // The first append also meets a write that follows its first statement.
      await client.query('BEGIN');
      await withTransaction(transaction, () =>
        Promise.all([shop.outbox.append(transaction, draft), client.query(beside)]),
      );
      await client.query(`COMMIT; BEGIN; ${before}`);
      let caught: unknown;
      const repeating = withTransaction(transaction, async () => {
        [caught] = await Promise.all([failure(shop.outbox.append(transaction, draft)), client.query(beside)]);
      });
      expect(await failure(repeating)).toEqual(outcome);
      expect(caught).toBeInstanceOf(DuplicateEventError);
    } finally {
      await client.end();
    }
  });

  it('points to the preceding error in a failed transaction', async () => {
    const error = await failure(
      library.takeOrder('failed', async (tx) => {
        await tx.query('SELECT 1/0', []).catch(() => undefined);
        await shop.outbox.append(tx, draftOf(shopEvent()));
      }),
    );
    expect(error).toMatchObject({
      code: 'MMMQ_OUTBOX_TRANSACTION',
      message: expect.stringContaining('has already failed'),
    });
  });

  it('names the migrate command on an unmigrated database', async () => {
    const client = new Client({ connectionString: bareUrl });
    await client.connect();
    await client.query('BEGIN');
    const error = await failure(shop.outbox.append(pgTransaction(client), draftOf(shopEvent())));
    await client.end();
    expect(error).toMatchObject({
      code: 'MMMQ_OUTBOX_DATABASE',
      message: expect.stringContaining('mmmq outbox migrate'),
    });
  });

  it('reports a read-only transaction', async () => {
    const error = await failure(
      library.takeOrder('read-only', async (tx) => {
        await tx.query('SET TRANSACTION READ ONLY', []);
        await shop.outbox.append(tx, draftOf(shopEvent()));
      }),
    );
    expect(error).toMatchObject({ code: 'MMMQ_OUTBOX_TRANSACTION', message: expect.stringContaining('read-only') });
  });

  it('parks an event with a wake instead of waiting for its unresolved predecessor', async () => {
    const aggregate = { type: 'order', id: 'parked' };
    await shop.appended({ aggregate: { ...aggregate, sequence: 1 } });
    const second = await shop.appended({ aggregate: { ...aggregate, sequence: 2 } });
    expect(await shop.query('SELECT eligible_at FROM outbox_delivery WHERE event_id = $1', [second.eventId])).toEqual([
      { eligible_at: null },
    ]);
    expect(
      await shop.query('SELECT scope_key FROM outbox_scope_wake WHERE scope_key = $1', [second.partitionKey]),
    ).toHaveLength(1);
  });

  it('is rejected for a role without the grants', async () => {
    const { name, url } = await server.createRole(shop.url);
    await shop.query(`GRANT INSERT ON public.shop_order TO ${name}`);
    const clerk = await openLibrary('pg', url);
    const error = await failure(clerk.takeOrder('clerk', (tx) => shop.outbox.append(tx, draftOf(shopEvent()))));
    expect(error).toMatchObject({ code: 'MMMQ_OUTBOX_DATABASE', message: expect.stringContaining('grant it USAGE') });
  });
});

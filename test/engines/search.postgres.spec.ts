import { expect, it } from '@jest/globals';
import { BullModule, getQueueToken } from '@nestjs/bullmq';
import type { Queue } from 'bullmq';
import { operatedStores, STORES } from '../support/operated-application.js';
import { orderShop } from '../support/order-shop.js';

const newStore = operatedStores();

it.each(STORES)('"mmmq find" tells what happened to an order on %s, and its commands show each item', async (kind) => {
  const store = await newStore(kind);
  const shop = await orderShop(store, 42);
  const { code, output } = await store.mmmq('find', 'order-042');
  expect(code).toBe(0);
  expect(output).toMatch(
    /^\S.* {2}delayed message {2}reminder.due [^]* job {2}print [^]* dead letter {2}order.created /,
  );
  expect(output).toContain('queue invoices: failed: the printer is offline');
  expect(output).toMatch(/mailer: dead letter \d+ \(open\): no mailbox for Order-042/);
  expect(output).toContain('message  order.created  [{"orderId":"Order-042"}]\n  ledger: handled');
  expect(output).toMatch(/Found 5 in (\d+) of \1 entries.\n$/);
  const commands = [...output.matchAll(/See "mmmq (.*?) --(?:dir|database)/g)].map(([, words]) => words.split(' '));
  expect(commands).toHaveLength(5);
  for (const words of commands) expect((await store.mmmq(...words)).output).toContain('Order-042');

  // Each result shows a name, so a user searches for that too.
  expect((await store.mmmq('find', 'Print')).output).toMatch(/^\S.* {2}job {2}print [^]*Found 1 in/);
  expect((await store.mmmq('find', 'reminder.due')).output).toMatch(/delayed message {2}reminder.due [^]*Found 1 in/);

  const byEvent = await store.mmmq('find', 'order.created', '--limit', '1');
  expect(byEvent.output).toMatch(/^ledger handles order.\*.\nmailer handles order.created.\n[^]*Left out: .* 1 result/);
  expect((await shop.call('search/handlers?text=order.paid')).items).toEqual([
    { dispatcher: 'ledger', event: 'order.*' },
  ]);
  await shop.close();
  expect((await store.mmmq('messages', 'handler.ledger', '0')).output).toMatch(
    /ledger +retrying +no process runs ledger; the ledger is locked/,
  );
});

it.each(STORES)('searches a backlog of jobs on %s from its newest to its oldest', async (kind) => {
  const store = await newStore(kind);
  const node = await store.start({}, { imports: [BullModule.registerQueue({ name: 'mail' })] });
  const jobs = Array.from({ length: 600 }, (_, n) => ({
    name: 'send',
    data: { n },
    opts: { jobId: `j${n}`, timestamp: 1e12 + n },
  }));
  await node.app.get<Queue>(getQueueToken('mail')).addBulk(jobs);
  expect(await node.find({ text: '"n"', limit: 2 })).toMatchObject({
    items: [{ id: 'j599', state: 'waiting' }, { id: 'j598' }],
    notSearched: ['older matches: the search stops at 2 results'],
  });
  for (const text of ['"n": 0', 'j0'])
    expect(await node.find({ text })).toMatchObject({ items: [{ id: 'j0' }], searched: 600, notSearched: [] });
});

it.each(STORES)('lets no newer jobs with a matching name hide a match of an id or of data, on %s', async (kind) => {
  const store = await newStore(kind);
  const node = await store.start({}, { imports: [BullModule.registerQueue({ name: 'mail' })] });
  await node.app.get<Queue>(getQueueToken('mail')).addBulk([
    { name: 'a', data: {}, opts: { jobId: 'nightly', timestamp: 1e12 } },
    { name: 'nightly', data: { text: `${'x'.repeat(300)} nightly` }, opts: { jobId: 'data', timestamp: 1e12 + 1 } },
    ...Array.from({ length: 600 }, (_, n) => ({
      name: 'nightly-report',
      data: {},
      opts: { jobId: `j${n}`, timestamp: 1e12 + 2 + n },
    })),
  ]);
  const { items } = await node.find({ text: 'nightly', limit: 4 });
  expect(items.map(({ id }) => id)).toEqual(['j599', 'j598', 'data', 'nightly']);
});

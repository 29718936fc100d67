import { afterEach, expect, it, jest } from '@jest/globals';
import { integer, sample } from '../../../../test/support/fast-check.js';
import { MemoryCluster, type MemoryNode } from '../../../../test/support/memory-cluster.js';
import { type SearchRequest, type SearchStep, searchSteps } from '../../../foundation/admin-api/index.js';
import { namesEvent } from '../handlers/index.js';
import { SEARCH_LIMITS } from './search-plan.js';
import { SearchService } from './search.service.js';

const START_MS = 1_700_000_000_000;
const COUNT = 4000;

const cluster = new MemoryCluster();
afterEach(() => void jest.restoreAllMocks());

/** One message per millisecond, in three topics. Every hundredth has the text `needle`. */
async function filledNodes(): Promise<MemoryNode[]> {
  const nodes = [
    await cluster.start(cluster.engines[0], { billing: null }),
    await cluster.start(cluster.engines[1], { billing: null }),
  ];
  const messages = (await sample(integer({ min: 0, max: 2 }), { numRuns: COUNT })).map((topic, n) => ({
    topic: `t${topic}`,
    key: `key-${n}`,
    content: n % 100 === 0 ? `${'x'.repeat(300)} Needle` : 'hay',
    timestamp: START_MS + n,
  }));
  for (const name of ['t0', 't1', 't2']) {
    const payloads = messages.filter(({ topic }) => topic === name).map((each) => Buffer.from(JSON.stringify(each)));
    await (await nodes[0].engine.create(name)).append(payloads);
  }
  for (const node of nodes) await node.get('topics');
  return nodes;
}

/** Each step does one round of reads, and the nodes take turns. */
async function find(nodes: MemoryNode[], request: SearchRequest) {
  const steps: SearchStep[] = [];
  const post = (body: SearchRequest) => nodes[steps.length % 2].app.get(SearchService).step(body, { aborted: true });
  for await (const step of searchSteps(request, post)) steps.push(step);
  const last = steps.at(-1) as SearchStep;
  return { ...last, steps, found: last.items.map(({ at = 0 }) => at - START_MS) };
}

it('finds every match by time, with progress, while its steps go to different nodes', async () => {
  const nodes = await filledNodes();
  const { found, steps, items, ...end } = await find(nodes, { text: 'needle' });
  expect(found).toEqual(Array.from({ length: 40 }, (_, index) => 3900 - 100 * index));
  expect(end).toEqual({ searched: COUNT, total: COUNT, notSearched: [], next: null });
  expect(steps[1]).toMatchObject({ searched: 300, total: COUNT });
  expect(items[0].preview).toMatch(/^…x+ Needle"$/);
  expect((await find(nodes, { text: 'key-7' })).found).toEqual([7]);
});

it('stops at the newest matches, says so, and continues from there', async () => {
  const nodes = await filledNodes();
  const { found, searched, notSearched, olderUntil } = await find(nodes, { text: 'needle', limit: 2 });
  expect(found).toEqual([3900, 3800]);
  expect(searched).toBeLessThan(COUNT / 2);
  expect(notSearched).toEqual(['the rest of topic t0, topic t1, topic t2: the search stops at 2 results']);
  expect((await find(nodes, { text: 'needle', limit: 3, until: olderUntil })).found).toEqual([3800, 3700, 3600]);
});

it('names what its limits leave out, and what it cannot read', async () => {
  const nodes = await filledNodes();
  jest.replaceProperty(SEARCH_LIMITS, 'entries', 100);
  jest.replaceProperty(SEARCH_LIMITS, 'topics', 2);
  for (const { engine } of nodes)
    jest.spyOn(await engine.create('t0'), 'read').mockRejectedValue(new Error('bad disk'));
  expect((await find(nodes, { text: 'absent' })).notSearched).toEqual([
    'the rest of topic t1: the search has read as much as one search may',
    'topic t2: one search covers 2 topics',
    'topic t0: bad disk',
  ]);
});

it('rejects an invalid request, and names the field', async () => {
  const node = await cluster.start(cluster.engines[0]);
  for (const [field, value] of Object.entries({ text: '', limit: 501, until: 'soon', cursor: 'e30' }))
    expect(await node.call('POST search', { text: 'a', [field]: value })).toMatchObject({
      status: 400,
      body: { field },
    });
});

it.each([
  ['orderplaced', 'OrderPlaced', undefined, true],
  ['order.paid', 'order.*', undefined, false],
  ['order:paid', 'order:*', ':', true],
  ['order.item.added', 'order.*', '.', false],
  ['order.item.added', '**.added', '.', true],
  ['42', '**', '.', false],
])('takes %s for an event of %s with the delimiter %s: %s', (text, event, delimiter, expected) => {
  expect(namesEvent(text, { dispatcher: 'a', event, delimiter })).toBe(expected);
});

it('finds the newest match among the delayed messages, wherever it is stored', async () => {
  const nodes = await filledNodes();
  const hold = (content: string) => nodes[0].call('POST messages', { topic: 't0', content, delayMs: 3_600_000 });
  await hold('needle');
  for (let count = 0; count < 110; count += 1) await hold('hay');
  const { items } = await find([nodes[0], nodes[0]], { text: 'needle', limit: 2 });
  expect(items.map(({ kind }) => kind)).toEqual(['delayed', 'message']);
});

it('gets past a millisecond that has more matches than the limit, and says so', async () => {
  const nodes = await filledNodes();
  const burst = Buffer.from(JSON.stringify({ topic: 't0', content: 'needle', timestamp: START_MS + COUNT }));
  await (await nodes[0].engine.create('t0')).append([burst, burst, burst]);
  for (const node of nodes) await node.get('topics');
  const page = (until?: number) => find(nodes, { text: 'needle', limit: 2, until });
  const second = await page((await page()).olderUntil);
  expect((await page(second.olderUntil)).found).toEqual([3900, 3800]);
  expect(second.notSearched).toContainEqual(expect.stringContaining('any further matches of the same millisecond'));
});

it('gives matches of only the topic the places that the other matches leave, and says so', async () => {
  const nodes = await filledNodes();
  const oldest = Buffer.from(JSON.stringify({ topic: 'audit', content: 'sent to t0', timestamp: START_MS - 1 }));
  await (await nodes[0].engine.create('audit')).append([oldest]);
  for (const node of nodes) await node.get('topics');
  const { items, notSearched } = await find(nodes, { text: 't0', limit: 3 });
  expect(items.map(({ event, byName }) => [event, byName])).toEqual([
    ['t0', true],
    ['t0', true],
    ['audit', undefined],
  ]);
  expect(items[1].at).toBeGreaterThan(START_MS + COUNT - 50);
  expect(notSearched).toEqual(['older matches of only a name or a topic: the search stops at 3 results']);
});

it('gives a cursor only the fields that a node of 0.7.0 accepts, also after matches of only the topic', async () => {
  const { steps } = await find(await filledNodes(), { text: 't0', limit: 3 });
  expect(steps[1].items[0].byName).toBe(true);
  const cursor = JSON.parse(Buffer.from(steps[1].next, 'base64url').toString());
  expect(Object.keys(cursor).sort()).toEqual(['bytes', 'notes', 'searched', 'sources', 'times']);
});

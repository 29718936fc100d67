import type { Benchmark } from '../harness/benchmark.js';
import { startBroker } from '../harness/broker.js';
import { arrivalsPerSecond, Consumer } from '../harness/consumer.js';
import { topicOf } from '../harness/messages.js';
import { adminUrlOf, bodyOf } from '../harness/operated-broker.js';
import { MAIN_WORKLOAD } from '../harness/scale.js';
import { type Series, seriesOf } from '../harness/statistics.js';
import { storeMessages } from '../harness/stored-messages.js';

const TOPICS = 60;
const HEAP_MB = 256;
/** Keeps the backlog from draining before the last round. */
const RESPONSE_DELAY_MS = 50;
const IN_EVERY_MESSAGE = '"';
const FIGURES = ['firstMatchMs', 'wholeMs', 'searched', 'deliveries'] as const;

interface Step {
  readonly items: readonly unknown[];
  readonly searched: number;
  readonly next: string | null;
}

type Search = Readonly<Record<(typeof FIGURES)[number], number>>;

export const search: Benchmark = {
  name: 'search',
  description: 'one search finds a recent message among many within a second, while delivery goes on',

  async measure(bench) {
    const { backlogCount, rounds: roundCount } = bench.scale;
    const dataDir = await bench.directory();
    const topics = Array.from({ length: TOPICS }, (_, index) => topicOf(index)).sort();
    for (const topic of topics)
      await storeMessages(dataDir, topic, Math.ceil(backlogCount / TOPICS), MAIN_WORKLOAD.messageBytes);
    const consumer = await Consumer.start(bench, { responseDelayMs: RESPONSE_DELAY_MS });
    const dispatchers = [{ name: 'all', host: consumer.url, patterns: topics }];
    const env = { NODE_OPTIONS: `--max-old-space-size=${HEAP_MB}` };
    const broker = await startBroker(bench, dataDir, dispatchers, { admin: { port: 0 } }, env);
    const api = `${adminUrlOf(broker)}/admin/v1`;

    const [rare, common]: [Search[], Search[]] = [[], []];
    await consumer.hasMoreThan(await consumer.arrivals());
    for (let round = 0; round < roundCount; round += 1) {
      const text = `order-${round}`;
      // The search reaches this topic last.
      await post(`${api}/messages`, { topic: topics.at(-1), content: text });
      rare.push(await timeSearch(api, text, consumer));
      common.push(await timeSearch(api, IN_EVERY_MESSAGE, consumer));
    }

    const title = `${backlogCount.toLocaleString('en')} messages in ${TOPICS} topics`;
    const cellsOf = (rounds: readonly Search[]): (Series | undefined)[] =>
      FIGURES.map((figure) => seriesOf(rounds, (round) => round[figure]));
    const [firstMatchMs, , , deliveries] = cellsOf(rare);
    return {
      tables: [
        {
          columns: [title, 'first match ms', 'whole search ms', 'entries read', 'deliveries per second'],
          rows: [
            ['one match', ...cellsOf(rare)],
            ['all match', ...cellsOf(common)],
          ],
        },
      ],
      targets: [
        { label: `${title}: ms to the first recent match`, measured: firstMatchMs, rule: { atMost: 1_000 } },
        { label: 'deliveries per second during the search', measured: deliveries, rule: { atLeast: 100 } },
      ],
    };
  },
};

async function timeSearch(api: string, text: string, consumer: Consumer): Promise<Search> {
  const before = await consumer.arrivals();
  const startMs = performance.now();
  let firstMatchMs: number | undefined;
  let step: Step | undefined;
  do {
    step = JSON.parse(await post(`${api}/search`, { text, cursor: step?.next })) as Step;
    if (step.items.length > 0) firstMatchMs ??= performance.now() - startMs;
  } while (step.next !== null);
  if (firstMatchMs === undefined) throw new Error(`the search did not find ${text}`);
  const wholeMs = performance.now() - startMs;
  // A short search can end between two deliveries.
  await consumer.hasMoreThan(before);
  return {
    firstMatchMs,
    wholeMs,
    searched: step.searched,
    deliveries: arrivalsPerSecond(before, await consumer.arrivals()),
  };
}

function post(url: string, body: object): Promise<string> {
  return bodyOf(url, { method: 'POST', headers: { 'content-type': 'application/json' }, body: JSON.stringify(body) });
}

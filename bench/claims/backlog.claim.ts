import { startBroker } from '../harness/broker.js';
import type { Claim, Findings } from '../harness/claim.js';
import { arrivalsPerSecond, Consumer } from '../harness/consumer.js';
import { whileDelivering } from '../harness/delivery.js';
import { LiveConsumer } from '../harness/live-consumer.js';
import { publishTo } from '../harness/load-generator.js';
import type { Measurement } from '../harness/measurement.js';
import { topicOf } from '../harness/messages.js';
import { interleaved } from '../harness/rounds.js';
import { MAIN_WORKLOAD } from '../harness/scale.js';
import type { ServerProcess } from '../harness/server-process.js';
import { ratioOf, seriesOf } from '../harness/statistics.js';
import { storeCheckpoint, storeMessages } from '../harness/stored-messages.js';
import type { Workbench } from '../harness/workbench.js';
import { MEASUREMENT_COLUMNS, measurementCells } from './measurement.table.js';

/** What the producers saw, and what the consumer got meanwhile. */
interface Round extends Measurement {
  readonly deliveriesPerSecond?: number;
}

/** What a consumer takes for a message whose dispatcher falls behind. */
const SLOW_ANSWER_MS = 10;
/** One message at a time, of a millisecond each, has the code of a new broker compiled late. Until then the compiler takes one of the cores. */
const SERIAL_WARM_UPS = 3;

export const backlog: Claim = {
  name: 'backlog',
  about: 'a dispatcher with a backlog is hardly noticed by the producers of the same topic, nor by a dispatcher that has none',

  async measure(bench) {
    const parts = [await beneathProducers(bench), await besideLive(bench)];
    return { tables: parts.flatMap(({ tables }) => tables), bars: parts.flatMap(({ bars }) => bars) };
  },
};

/** A dispatcher that works through its backlog as fast as it can, while many clients publish. */
async function beneathProducers(bench: Workbench): Promise<Findings> {
  const { scale } = bench;
  const consumer = await Consumer.start(bench);
  const emptyDir = await bench.directory();
  const waiting = { ...(await storedBacklog(bench)), consumer, dispatchers: 1 };

  const results = await interleaved<'no backlog' | 'a backlog drains', Round>(scale.rounds, '64 clients, 256 B', {
    'no backlog': async () => {
      const broker = await startBroker(bench, emptyDir);
      const measurement = await publishTo(broker, scale, MAIN_WORKLOAD);
      await broker.stop();
      return measurement;
    },
    'a backlog drains': () =>
      whileDelivering(bench, waiting, async (broker) => {
        const before = await consumer.arrivals();
        const measurement = await publishTo(broker, scale, MAIN_WORKLOAD);
        return { ...measurement, deliveriesPerSecond: arrivalsPerSecond(before, await consumer.arrivals()) };
      }),
  });
  const { 'no backlog': without, 'a backlog drains': during } = results;
  const rows = Object.entries(results).map(([subject, rounds]) => [
    subject,
    ...measurementCells(rounds),
    seriesOf(rounds, ({ deliveriesPerSecond }) => deliveriesPerSecond),
    ratioOf(rounds, without, ({ p99Ms }) => p99Ms),
  ]);
  const count = scale.backlogCount.toLocaleString('en');
  return {
    tables: [{ columns: ['64 clients, 256 B', ...MEASUREMENT_COLUMNS, 'deliveries per second', 'p99 / no backlog'], rows }],
    bars: [
      {
        what: `64 clients: publish p99 while ${count} messages drain / no backlog`,
        measured: ratioOf(during, without, ({ p99Ms }) => p99Ms),
        rule: { atMost: 3 },
      },
    ],
  };
}

/** A dispatcher that is far behind because its consumer is slow, beside one that is at the end of the same topic. */
async function besideLive(bench: Workbench): Promise<Findings> {
  const { scale } = bench;
  const consumer = await Consumer.start(bench, { answersAfterMs: SLOW_ANSWER_MS });
  const liveConsumer = await LiveConsumer.start(bench);
  const stored = await storedBacklog(bench);
  const { dataDir, topic, count } = stored;
  const live = { name: 'live', host: liveConsumer.url, patterns: [topic] };
  await storeCheckpoint(dataDir, topic, live.name, count);
  const serial = { ...scale, warmUpMs: SERIAL_WARM_UPS * scale.warmUpMs };
  const roundTrips = (broker: ServerProcess): Promise<Measurement> => liveConsumer.measure({ ...serial, brokerUrl: broker.url, topic });

  // Nine rounds in a full run, as two rounds of one subject differ by as much as the bar allows.
  const results = await interleaved(scale.rounds ** 2, 'from publish to delivery', {
    alone: async () => {
      const broker = await startBroker(bench, dataDir, [live]);
      const measurement = await roundTrips(broker);
      await broker.stop();
      return measurement;
    },
    'beside a slow one': () => whileDelivering(bench, { ...stored, consumer, dispatchers: 1, others: [live] }, roundTrips),
  });
  const { alone, 'beside a slow one': beside } = results;
  return {
    tables: [
      {
        columns: ['a live dispatcher, from publish to delivery', 'p50 ms', 'p99 ms', 'p50 / alone'],
        rows: Object.entries(results).map(([subject, rounds]) => [
          subject,
          seriesOf(rounds, ({ p50Ms }) => p50Ms),
          seriesOf(rounds, ({ p99Ms }) => p99Ms),
          ratioOf(rounds, alone, ({ p50Ms }) => p50Ms),
        ]),
      },
    ],
    bars: [
      {
        what: `from publish to delivery beside a slow dispatcher ${count.toLocaleString('en')} behind: p50 / alone`,
        measured: ratioOf(beside, alone, ({ p50Ms }) => p50Ms),
        rule: { atMost: 1.2 },
      },
    ],
  };
}

async function storedBacklog(bench: Workbench): Promise<{ readonly dataDir: string; readonly topic: string; readonly count: number }> {
  const stored = { dataDir: await bench.directory(), topic: topicOf(0), count: bench.scale.backlogCount };
  await storeMessages(stored.dataDir, stored.topic, stored.count, MAIN_WORKLOAD.messageBytes);
  return stored;
}

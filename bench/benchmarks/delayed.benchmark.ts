import { setTimeout } from 'node:timers/promises';
import type { Benchmark } from '../harness/benchmark.js';
import { startBroker } from '../harness/broker.js';
import { publishesTo } from '../harness/load-generator.js';
import { adminUrlOf, bodyOf, metricOf } from '../harness/operated-broker.js';
import { memoryMbOf } from '../harness/process-usage.js';
import { inRounds, inSlices, mapSubjects, oneByOne, type BySubject, type Round } from '../harness/rounds.js';
import { MAIN_WORKLOAD } from '../harness/scale.js';
import type { ServerProcess } from '../harness/server-process.js';
import { ratioOf, seriesOf } from '../harness/statistics.js';
import type { Workbench } from '../harness/workbench.js';

const BATCH = 1_000;
const DAY_MS = 86_400_000;
const CONTENT = JSON.stringify('x'.repeat(200));

/** The baseline stores the same messages without a delay. */
type Subject = 'none pending' | 'pending';

interface Fill {
  readonly dataDir: string;
  readonly perSecond: number;
  readonly memoryMb: number | undefined;
}

interface Figures {
  readonly readySeconds: number;
  readonly rebuildSeconds: number;
  readonly memoryMb: number | undefined;
  readonly perSecond: number;
}

export const delayed: Benchmark = {
  name: 'delayed',
  description: 'pending delayed messages need little memory, and do not slow ordinary publishes',

  async measure(bench) {
    const count = bench.scale.backlogCount;
    const fills = await oneByOne<Subject, Fill>(
      { index: 0, title: 'delayed, storing' },
      {
        'none pending': () => fill(bench, count, () => ''),
        pending: () => fill(bench, count, () => `"delayMs":${Math.round(DAY_MS * (1 + 30 * Math.random()))},`),
      },
    );
    const results = await inRounds(bench.scale.rounds, 'delayed', (round) => figuresOf(bench, round, fills));
    const { pending, 'none pending': none } = results;
    const extraMb = (memory: readonly (number | undefined)[], baseline: readonly (number | undefined)[]) =>
      seriesOf([...memory.entries()], ([round, mb]) => (mb === undefined ? undefined : mb - (baseline[round] ?? 0)));
    const label = `${count.toLocaleString('en')} pending`;
    return {
      tables: [
        {
          columns: ['messages', 'stored/s', 'MB then', 'ready s', 'index s', 'MB then', 'ordinary publishes/s'],
          rows: (['none pending', 'pending'] as const).map((subject) => [
            subject,
            [fills[subject].perSecond],
            seriesOf([fills[subject]], ({ memoryMb }) => memoryMb),
            seriesOf(results[subject], ({ readySeconds }) => readySeconds),
            seriesOf(results[subject], ({ rebuildSeconds }) => rebuildSeconds),
            seriesOf(results[subject], ({ memoryMb }) => memoryMb),
            seriesOf(results[subject], ({ perSecond }) => perSecond),
          ]),
        },
        {
          columns: ['all due', 'released/s'],
          rows: [[`${count / 10} messages`, [await releaseRate(bench, count / 10)]]],
        },
      ],
      targets: [
        {
          label: `${label}: extra MB after storing them`,
          measured: extraMb([fills.pending.memoryMb], [fills['none pending'].memoryMb]),
          rule: { atMost: 100 },
        },
        {
          label: `${label}: extra MB after a restart`,
          measured: extraMb(
            pending.map(({ memoryMb }) => memoryMb),
            none.map(({ memoryMb }) => memoryMb),
          ),
          rule: { atMost: 100 },
        },
        {
          label: `${label}: ordinary publishes / none pending`,
          measured: ratioOf(pending, none, ({ perSecond }) => perSecond),
          rule: { atLeast: 0.95 },
        },
      ],
    };
  },
};

function start(bench: Workbench, dataDir: string): Promise<ServerProcess> {
  return startBroker(bench, dataDir, [], { admin: { port: 0 } });
}

async function fill(bench: Workbench, count: number, delayField: () => string): Promise<Fill> {
  const dataDir = await bench.directory();
  const broker = await start(bench, dataDir);
  const startMs = performance.now();
  await store(broker, count, delayField);
  const result = { dataDir, perSecond: count / secondsSince(startMs), memoryMb: memoryMbOf(broker.pid) };
  await broker.stop();
  return result;
}

/** Publishes messages with ids, with two batches in flight. */
async function store(broker: ServerProcess, count: number, delayField: () => string): Promise<void> {
  let next = 0;
  const lineOf = (): string => `{"topic":"reminder.due","id":"m${(next += 1)}",${delayField()}"content":${CONTENT}}`;
  const loop = async (): Promise<void> => {
    for (let left = count - next; left > 0; left = count - next) {
      const body = Array.from({ length: Math.min(BATCH, left) }, lineOf).join('\n');
      const headers = { 'content-type': 'application/x-ndjson' };
      await bodyOf(`${broker.url}/messages/batch`, { method: 'POST', headers, body });
    }
  };
  await Promise.all([loop(), loop()]);
}

async function figuresOf(
  bench: Workbench,
  round: Round,
  fills: BySubject<Subject, Fill>,
): Promise<BySubject<Subject, Figures>> {
  const restart =
    ({ dataDir }: Fill, subject: Subject) =>
    async () => {
      const startMs = performance.now();
      const broker = await start(bench, dataDir);
      await untilPending(broker, subject === 'pending' ? bench.scale.backlogCount : 0);
      const rebuildSeconds = secondsSince(startMs);
      return { broker, readySeconds: broker.startMs / 1_000, rebuildSeconds, memoryMb: memoryMbOf(broker.pid) };
    };
  const starts = await oneByOne(round, await mapSubjects(fills, restart));
  const publishing = await mapSubjects(
    starts,
    ({ broker }) =>
      () =>
        publishesTo(bench, broker, MAIN_WORKLOAD),
  );
  const publishes = await inSlices(bench.scale, round, publishing);
  await mapSubjects(starts, ({ broker }) => broker.stop());
  return mapSubjects(starts, (each, subject) => ({ ...each, perSecond: publishes[subject].perSecond }));
}

/** From the first publish until the last message is in its topic. */
async function releaseRate(bench: Workbench, count: number): Promise<number> {
  const broker = await start(bench, await bench.directory());
  const startMs = performance.now();
  await store(broker, count, () => '"delayMs":0,');
  await untilPending(broker, 0);
  return count / secondsSince(startMs);
}

/** The metric is NaN while the broker reads its delayed messages. */
async function untilPending(broker: ServerProcess, count: number): Promise<void> {
  const url = `${adminUrlOf(broker)}/metrics`;
  while (metricOf(await bodyOf(url, {}), 'mmmq_delayed_pending') !== count) await setTimeout(50);
}

function secondsSince(startMs: number): number {
  return (performance.now() - startMs) / 1_000;
}

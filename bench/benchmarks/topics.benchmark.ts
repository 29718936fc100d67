import { rm } from 'node:fs/promises';
import { join } from 'node:path';
import type { Target, Benchmark } from '../harness/benchmark.js';
import { Consumer } from '../harness/consumer.js';
import { peakMemoryMbOf } from '../harness/process-usage.js';
import { interleaved } from '../harness/rounds.js';
import type { ServerProcess } from '../harness/server-process.js';
import { withBroker, type Startup } from '../harness/startup.js';
import { ratioOf, seriesOf } from '../harness/statistics.js';
import { storeTopics } from '../harness/stored-messages.js';

/** Records what is synced. Startup syncs every topic if this file is missing or predates a copy or a reboot. */
const SYNCED_FILE_NAME = '.mmmq.synced';

export const topics: Benchmark = {
  name: 'topics',
  description: 'startup with many topics is fast and needs little memory',

  async measure(bench) {
    const { rounds, topicCount, dispatcherCount } = bench.scale;
    const emptyDir = await bench.directory();
    const fullDir = await bench.directory();
    const topicNames = Array.from({ length: topicCount }, (_, index) => `bench.${index % dispatcherCount}.${index}`);
    await storeTopics(fullDir, topicNames);
    const consumer = await Consumer.start(bench);
    const dispatchers = Array.from({ length: dispatcherCount }, (_, index) => ({
      name: `bench-${index}`,
      host: consumer.url,
      patterns: [`bench.${index}.*`],
    }));
    const dispatchedDir = await bench.directory();
    await storeTopics(dispatchedDir, topicNames, dispatchers);

    const startOn = (dataDir: string) => (): Promise<Startup> => withBroker(bench, dataDir, async () => ({}));
    const startFirst = async (): Promise<Startup> => {
      await rm(join(fullDir, SYNCED_FILE_NAME));
      return startOn(fullDir)();
    };
    const startAfterKill = async (): Promise<Startup> => {
      await withBroker(bench, fullDir, async (broker) => {
        await publishTo(broker, topicNames);
        await broker.stop('SIGKILL');
        return {};
      });
      return startOn(fullDir)();
    };
    // Topics are subscribed in sorted order, so every checkpoint has been loaded once the last topic is delivered.
    const lastTopic = topicNames.toSorted().slice(-1);
    const startWithDispatchers = async (): Promise<Startup> => {
      const startTimeMs = performance.now();
      const before = await consumer.arrivals();
      const untilDelivered = async (broker: ServerProcess): Promise<Startup> => {
        await publishTo(broker, lastTopic);
        await consumer.hasMoreThan(before);
        return { startupSeconds: (performance.now() - startTimeMs) / 1_000, peakMemoryMb: peakMemoryMbOf(broker.pid) };
      };
      return withBroker(bench, dispatchedDir, untilDelivered, dispatchers);
    };
    // The first startup on a directory is a separate subject and must not distort the first round of the others.
    for (const start of [startOn(emptyDir), startOn(fullDir), startWithDispatchers]) await start();
    const results = await interleaved(rounds, 'topics', {
      none: startOn(emptyDir),
      many: startOn(fullDir),
      first: startFirst,
      killed: startAfterKill,
      dispatched: startWithDispatchers,
    });

    const name = topicCount.toLocaleString('en');
    const first = `${name}, first startup on the directory`;
    const killed = `${name}, killed after a publish to each`;
    const dispatched = `${name}, ${dispatcherCount} dispatchers, until the last one delivers`;
    const names: Readonly<Record<string, string>> = {
      many: `${name}, after a clean shutdown`,
      first,
      killed,
      dispatched,
    };
    const rows = Object.entries(results).map(([subject, starts]) => [
      names[subject] ?? subject,
      seriesOf(starts, ({ startupSeconds }) => startupSeconds),
      ratioOf(starts, results.none, ({ startupSeconds }) => startupSeconds),
      seriesOf(starts, ({ peakMemoryMb }) => peakMemoryMb),
      ratioOf(starts, results.none, ({ peakMemoryMb }) => peakMemoryMb),
    ]);
    return {
      tables: [{ columns: ['topics', 'startup s', '/ none', 'startup MB', '/ none'], rows }],
      targets: [
        ...startupTargets(`${name} topics`, results.many),
        ...startupTargets(first, results.first),
        ...startupTargets(killed, results.killed),
        ...startupTargets(dispatched, results.dispatched),
      ],
    };
  },
};

function startupTargets(label: string, starts: readonly Startup[]): readonly Target[] {
  return [
    {
      label: `${label}: startup, seconds`,
      measured: seriesOf(starts, ({ startupSeconds }) => startupSeconds),
      rule: { atMost: 5 },
    },
    {
      label: `${label}: startup, MB`,
      measured: seriesOf(starts, ({ peakMemoryMb }) => peakMemoryMb),
      rule: { atMost: 300 },
    },
  ];
}

/** Publishes one message to each topic in a single batch, which the default batch limit allows. */
async function publishTo(broker: ServerProcess, topicNames: readonly string[]): Promise<void> {
  const lines = topicNames.map((topic, index) => JSON.stringify({ topic, content: { index } }));
  const response = await fetch(`${broker.url}/messages/batch`, {
    method: 'POST',
    headers: { 'content-type': 'application/x-ndjson' },
    body: lines.join('\n'),
  });
  if (response.status !== 200)
    throw new Error(`the batch to all topics failed with status ${response.status}: ${await response.text()}`);
  await response.arrayBuffer();
}

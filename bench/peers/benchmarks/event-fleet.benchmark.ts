import { setTimeout } from 'node:timers/promises';
import type { Benchmark } from '../../harness/benchmark.js';
import { interleaved, oneByOne } from '../../harness/rounds.js';
import { ratioOf, seriesOf, sum } from '../../harness/statistics.js';
import type { Workbench } from '../../harness/workbench.js';
import { flushAll, withRedis } from '../clients/redis-connection.js';
import { type AddFigures, type FleetFigures, JOB_MS, measureFleet, startFleetProcess } from '../jobs/fleet.js';
import { type JobSystem, machineMs } from '../jobs/member.js';
import type { Subject } from '../servers/subject.js';
import { syncDisks } from './comparison.js';

const TOPIC_COUNT = 8;
const WORKER_COUNT = 4;
/** Each publisher of the one topic has this many publishes in flight. */
const FULL_SPEED = { count: 64, pauseMs: 0 };
const EVENTS = 'mmmq, shared directory';
const REDIS = 'BullMQ on Redis, appendfsync always';

/** Several processes that share the topics of a directory. */
export function eventFleet(subjects: readonly Subject[]): Benchmark {
  return {
    name: 'event-fleet',
    description: `a web process publishes singly to ${TOPIC_COUNT} topics, whose listeners take ${JOB_MS} ms`,

    async measure(bench) {
      const redis = subjects.find(({ peer, mode }) => peer === 'BullMQ' && mode === 'synced')?.endpoint;
      const fleets = await oneByOne(
        { index: 0, title: `${WORKER_COUNT} workers` },
        {
          [EVENTS]: async () => fleetOn(bench, await newDirectory(bench, TOPIC_COUNT)),
          async [REDIS]() {
            if (redis === undefined) return [];
            const figures = await fleetOn(bench, { kind: 'redis', port: redis.port }, redis.pid);
            await withRedis(redis.port, flushAll);
            return figures;
          },
        },
      );
      const { rounds } = bench.scale;
      const publishers = await interleaved(rounds, 'one topic', {
        'one publisher': () => publishRate(bench, 1),
        'three publishers': () => publishRate(bench, 3),
      });
      const { takeover } = await interleaved(rounds, 'kill -9', { takeover: () => longestPublishMs(bench) });
      const figures = ['perSecond', 'addsPerSecond', 'p50Ms', 'p99Ms', 'cpuMicros'] as const;
      return {
        tables: [
          {
            columns: [`${WORKER_COUNT} workers`, 'handled/s', 'publishes/s', 'publish p50 ms', 'p99', 'CPU µs/message'],
            rows: Object.entries(fleets).map(([name, results]) => [
              name,
              ...figures.map((figure) => seriesOf(results, (result) => result[figure])),
            ]),
          },
          { columns: ['one topic', 'publishes/s'], rows: Object.entries(publishers) },
        ],
        targets: [
          {
            label: `handled/s / ${REDIS}`,
            measured: redis && ratioOf(fleets[EVENTS], fleets[REDIS], ({ perSecond }) => perSecond),
            rule: { atLeast: 1 },
          },
          {
            label: 'three publishers / one',
            measured: ratioOf(publishers['three publishers'], publishers['one publisher'], (rate) => rate),
            rule: { atLeast: 0.8 },
          },
          { label: "longest publish across the owner's kill -9, ms", measured: takeover, rule: { atMost: 1_500 } },
        ],
      };
    },
  };
}

async function newDirectory(bench: Workbench, topicCount: number): Promise<JobSystem> {
  await syncDisks();
  return { kind: 'events', dir: await bench.directory(), topicCount };
}

function fleetOn(bench: Workbench, system: JobSystem, serverPid?: number): Promise<FleetFigures[]> {
  const plain = { hasBlockedWorker: false, isInTransaction: false };
  return measureFleet(bench, { system, serverPid, workerCount: WORKER_COUNT, ...plain });
}

async function publishRate(bench: Workbench, publisherCount: number): Promise<number> {
  const figures = await besideOwner(bench, 1, publisherCount, FULL_SPEED, () => undefined);
  return sum(figures.map(({ addsPerSecond }) => addsPerSecond));
}

async function longestPublishMs(bench: Workbench): Promise<number> {
  const figures = await besideOwner(bench, TOPIC_COUNT, 2, undefined, (owner) => owner.stop());
  return Math.max(...figures.map(({ maxMs }) => maxMs));
}

/** An idle process owns the directory, so that every publisher goes through the socket. */
async function besideOwner(
  bench: Workbench,
  topicCount: number,
  publisherCount: number,
  loops: typeof FULL_SPEED | undefined,
  atStart: (owner: { stop(): Promise<void> }) => unknown,
): Promise<AddFigures[]> {
  const { warmUpMs, measureMs } = bench.scale.fleet;
  const system = await newDirectory(bench, topicCount);
  const start = (): ReturnType<typeof startFleetProcess> => startFleetProcess(bench, system);
  const [owner, ...publishers] = await Promise.all([start(), ...Array.from({ length: publisherCount }, start)]);
  for (const member of [owner, ...publishers]) await member.call('addOne');
  await Promise.all(publishers.map((publisher) => publisher.call('startAdding', { loops })));
  await setTimeout(warmUpMs);
  const startMs = machineMs();
  await Promise.all([atStart(owner), setTimeout(measureMs)]);
  const period = { startMs, endMs: machineMs() };
  await Promise.all(publishers.map((publisher) => publisher.call('stopAdding')));
  const figures = await Promise.all(publishers.map((publisher) => publisher.call('addsIn', period)));
  await Promise.all([owner, ...publishers].map((member) => member.stop()));
  return figures;
}

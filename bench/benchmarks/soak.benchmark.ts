import { readdirSync, statSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout } from 'node:timers/promises';
import type { Benchmark, Target } from '../harness/benchmark.js';
import { Consumer } from '../harness/consumer.js';
import { messageOf, topicOf } from '../harness/messages.js';
import { bodyOf, metricOf, startOperatedBroker, type OperatedBroker } from '../harness/operated-broker.js';
import { cpuMsOf, memoryMbOf } from '../harness/process-usage.js';
import { median, seriesOf } from '../harness/statistics.js';

/** Every tick publishes one batch and some single messages to one of the topics: 2,000 messages per second. */
const TICK_MS = 50;
const BATCH_SIZE = 95;
const SINGLES = 5;
const TOPICS = 2;
const MESSAGE_BYTES = 256;
const PERIODS = 10;
const SAMPLES_PER_PERIOD = 12;
/** The periods before this one fill the retention window and grow the heap to its working size. */
const FIRST_STEADY_PERIOD = 2;

interface Sample {
  readonly diskMb: number;
  readonly memoryMb: number | undefined;
  readonly heapMb: number;
  readonly lag: number;
}

interface Period {
  readonly samples: readonly Sample[];
  readonly perSecond: number;
  readonly cores: number | undefined;
}

export const soak: Benchmark = {
  name: 'soak',
  description: 'under steady load with retention, disk use and memory stay flat',

  async measure(bench) {
    const { soakMs } = bench.scale;
    const periodMs = soakMs / PERIODS;
    const dataDir = await bench.directory();
    const consumer = await Consumer.start(bench);
    const dispatcher = { name: 'bench', host: consumer.url, patterns: ['bench.*'], batch: { 'max-messages': 100 } };
    // Retention scales with the duration, so that every run replaces its data about 20 times.
    const maxAgeMs = Math.ceil(soakMs / 20);
    const broker = await startOperatedBroker(bench, dataDir, [dispatcher], {
      retention: {
        'check-interval-ms': Math.ceil(maxAgeMs / 10),
        'id-grace-ms': maxAgeMs,
        policies: [{ patterns: ['bench.*'], 'max-age-ms': maxAgeMs }],
      },
    });

    const publisher = new PacedPublisher(broker);
    const periods: Period[] = [];
    for (let index = 0; index < PERIODS; index += 1) {
      console.error(`  soak, period ${index + 1} of ${PERIODS}`);
      periods.push(await measurePeriod(broker, dataDir, publisher, periodMs));
    }
    const deletedMb = metricOf(await broker.get('/metrics'), 'mmmq_retention_deleted_bytes_total') / 1e6;
    const { count: delivered } = await consumer.arrivals();

    const rows = periods.map(({ samples, perSecond, cores }, index) => [
      `${((index + 1) * periodMs) / 1_000} s`,
      [perSecond],
      cores === undefined ? undefined : [cores],
      seriesOf(samples, ({ diskMb }) => diskMb),
      seriesOf(samples, ({ memoryMb }) => memoryMb),
      seriesOf(samples, ({ heapMb }) => heapMb),
      seriesOf(samples, ({ lag }) => lag),
    ]);
    return {
      tables: [
        { columns: ['samples until', 'per second', 'broker, cores', 'disk MB', 'memory MB', 'heap MB', 'lag'], rows },
        {
          columns: ['in total', ''],
          rows: [
            ['messages published', [publisher.published]],
            ['messages delivered', [delivered]],
            ['MB deleted', [deletedMb]],
          ],
        },
      ],
      targets: [
        flatness('disk use', periods, ({ diskMb }) => diskMb),
        flatness('resident memory', periods, ({ memoryMb }) => memoryMb),
      ],
    };
  },
};

/** Publishes messages with unique ids at a fixed rate. It catches up after a delay. */
class PacedPublisher {
  published = 0;
  private ticks = 0;
  private readonly startTimeMs = performance.now();

  constructor(private readonly broker: OperatedBroker) {}

  async runUntil(endMs: number): Promise<void> {
    while (performance.now() < endMs) {
      const waitMs = this.startTimeMs + this.ticks * TICK_MS - performance.now();
      if (waitMs > 0) await setTimeout(waitMs);
      const topic = topicOf(this.ticks++ % TOPICS);
      const message = (): string => messageOf(topic, MESSAGE_BYTES, `id-${this.published++}`);
      await Promise.all([
        this.post('/messages/batch', 'application/x-ndjson', Array.from({ length: BATCH_SIZE }, message).join('\n')),
        ...Array.from({ length: SINGLES }, () => this.post('/messages', 'application/json', message())),
      ]);
    }
  }

  private post(path: string, contentType: string, body: string): Promise<string> {
    const { server, authorization } = this.broker;
    const headers = { authorization, 'content-type': contentType };
    return bodyOf(`${server.url}${path}`, { method: 'POST', headers, body });
  }
}

async function measurePeriod(
  broker: OperatedBroker,
  dataDir: string,
  publisher: PacedPublisher,
  periodMs: number,
): Promise<Period> {
  const { pid } = broker.server;
  const before = { atMs: performance.now(), published: publisher.published, cpuMs: cpuMsOf(pid) ?? Number.NaN };
  const samples: Sample[] = [];
  while (samples.length < SAMPLES_PER_PERIOD) {
    await publisher.runUntil(before.atMs + ((samples.length + 1) * periodMs) / SAMPLES_PER_PERIOD);
    const scrape = await broker.get('/metrics');
    samples.push({
      diskMb: diskBytesOf(dataDir) / 1e6,
      memoryMb: memoryMbOf(pid),
      heapMb: metricOf(scrape, 'nodejs_heap_size_used_bytes') / 1e6,
      lag: metricOf(scrape, 'mmmq_lag_messages'),
    });
  }
  const tookMs = performance.now() - before.atMs;
  const cpuMs = cpuMsOf(pid);
  return {
    samples,
    perSecond: ((publisher.published - before.published) / tookMs) * 1_000,
    cores: cpuMs === undefined ? undefined : (cpuMs - before.cpuMs) / tookMs,
  };
}

/** Allocated blocks, which include preallocation. Retention may delete a file while it is counted. */
function diskBytesOf(directory: string): number {
  return readdirSync(directory, { recursive: true, encoding: 'utf8' })
    .map((name) => statSync(join(directory, name), { throwIfNoEntry: false })?.blocks ?? 0)
    .reduce((sum, blocks) => sum + blocks * 512, 0);
}

/** Compares the median of the last two periods with that of the first two steady ones. */
function flatness(name: string, periods: readonly Period[], figure: (sample: Sample) => number | undefined): Target {
  const [early, late] = [periods.slice(FIRST_STEADY_PERIOD, FIRST_STEADY_PERIOD + 2), periods.slice(-2)].map((some) =>
    seriesOf(
      some.flatMap(({ samples }) => samples),
      figure,
    ),
  );
  return {
    label: `${name}: last fifth of the run / second fifth`,
    measured: early && late && [median(late) / median(early)],
    rule: { atMost: 1.1 },
  };
}

import { setTimeout } from 'node:timers/promises';
import type { Benchmark, Results } from '../harness/benchmark.js';
import { startBroker } from '../harness/broker.js';
import type { Contender } from '../harness/contender.js';
import { publishesTo } from '../harness/load-generator.js';
import { metricOf, startOperatedBroker, type OperatedBroker } from '../harness/operated-broker.js';
import { ofBatches } from '../harness/per-message.js';
import { sideBySide } from '../harness/rounds.js';
import { MAIN_WORKLOAD } from '../harness/scale.js';
import type { ServerProcess } from '../harness/server-process.js';
import { ratioOf } from '../harness/statistics.js';
import type { Workbench } from '../harness/workbench.js';
import type { Workload } from '../harness/workload.js';
import { MEASUREMENT_COLUMNS, measurementCells } from './measurement.table.js';

const BATCHES: Workload = { ...MAIN_WORKLOAD, clients: 4, messagesPerRequest: 500 };
/** Far shorter than in production, so that segments are deleted while the benchmark runs. */
const RETENTION = {
  'check-interval-ms': 1_000,
  'id-grace-ms': 2_000,
  policies: [{ patterns: ['bench.*'], 'max-age-ms': 2_000 }],
};
/** About one scrape per second of load. */
const SLICES_PER_SCRAPE = 10;
const OPERATED = 'metrics, token and retention';

export const operations: Benchmark = {
  name: 'operations',
  description: 'metrics, a token and retention barely slow publishing',

  async measure(bench) {
    const parts = [
      await compare(bench, '64 clients, 256 B', MAIN_WORKLOAD),
      await compare(bench, '4 batches of 500 in flight', BATCHES),
    ];
    return { tables: parts.flatMap(({ tables }) => tables), targets: parts.flatMap(({ targets }) => targets) };
  },
};

async function compare(bench: Workbench, title: string, workload: Workload): Promise<Results> {
  const plain = await startBroker(bench, await bench.directory());
  const operated = await startOperatedBroker(bench, await bench.directory(), [], { retention: RETENTION });
  const { server, authorization } = operated;
  // The expected difference is smaller than the noise of three rounds.
  const results = await sideBySide({ ...bench.scale, rounds: 2 * bench.scale.rounds }, title, {
    defaults: () => messagesTo(bench, plain, workload),
    [OPERATED]: async () => withScrapes(await messagesTo(bench, server, { ...workload, authorization }), operated),
  });
  const deletedMb = metricOf(await operated.get('/metrics'), 'mmmq_retention_deleted_bytes_total') / 1e6;
  await Promise.all([plain.stop(), server.stop()]);

  const rows = Object.entries(results).map(([subject, rounds]) => [
    subject,
    ...measurementCells(rounds),
    ratioOf(rounds, results.defaults, ({ cpuMicros }) => cpuMicros),
    subject === OPERATED ? [deletedMb] : undefined,
  ]);
  return {
    tables: [{ columns: [title, ...MEASUREMENT_COLUMNS, 'CPU / defaults', 'MB deleted'], rows }],
    targets: [
      {
        label: `${title}: per second with ${OPERATED} / defaults`,
        measured: ratioOf(results[OPERATED], results.defaults, ({ perSecond }) => perSecond),
        rule: { atLeast: 0.9 },
      },
    ],
  };
}

async function messagesTo(bench: Workbench, server: ServerProcess, workload: Workload): Promise<Contender> {
  const { messagesPerRequest } = workload;
  if (messagesPerRequest === undefined) return publishesTo(bench, server, workload);
  return ofBatches(await publishesTo(bench, server, workload, '/messages/batch'), messagesPerRequest);
}

/** Scrapes in the counted part of the contender's own slices. A timer would also slow the other subject. */
function withScrapes(contender: Contender, broker: OperatedBroker): Contender {
  let slices = 0;
  return {
    ...contender,
    async slice(slice) {
      const isDue = slices++ % SLICES_PER_SCRAPE === 0;
      await Promise.all([
        contender.slice(slice),
        isDue && setTimeout(slice.leadInMs).then(() => broker.get('/metrics')),
      ]);
    },
  };
}

import type { Benchmark, Target } from '../harness/benchmark.js';
import { type FailingApplicationInput, startFailingApplication } from '../harness/failing-application.js';
import { oneByOne } from '../harness/rounds.js';
import type { Workbench } from '../harness/workbench.js';

type Order = FailingApplicationInput['order'];

/** The messages fail in this many equal steps. A rate that falls from step to step shows a cost that grows. */
const STEPS = 10;
/** Enough to fill the topic's cache of ids, which must not count as a cost of the retries. */
const WARM_UP_MESSAGES = 12_000;
/** Only the first retries are timed, while almost all others still wait. */
const RETRIED_SHARE = 0.02;
const MAX_BYTES_PER_RETRY = 150;

interface Figures {
  readonly firstPerSecond: number;
  readonly lastPerSecond: number;
  readonly bytesPerRetry: number;
  readonly healthySeconds: number;
  readonly restartSeconds: number;
  readonly restartedBytesPerRetry: number;
  readonly retriedPerSecond: number;
}

export const retries: Benchmark = {
  name: 'retries',
  description: 'waiting retries need little memory and stop no healthy message, also after a restart',

  async measure(bench) {
    const results = await oneByOne<Order, Figures>(
      { index: 0, title: 'retries' },
      { none: () => figuresOf(bench, 'none'), key: () => figuresOf(bench, 'key') },
    );
    const row = (label: string, name: keyof Figures) => [label, [results.none[name]], [results.key[name]]];
    const target = (label: string, name: keyof Figures): Target => ({
      label: `bytes per waiting retry ${label}, the higher of both orders`,
      measured: [Math.max(results.none[name], results.key[name])],
      rule: { atMost: MAX_BYTES_PER_RETRY },
    });
    return {
      tables: [
        {
          columns: [`${bench.scale.backlogCount.toLocaleString('en')} waiting`, 'order: none', 'order: key'],
          rows: [
            row('failures/s, first tenth', 'firstPerSecond'),
            row('failures/s, last tenth', 'lastPerSecond'),
            row('bytes per retry', 'bytesPerRetry'),
            row('a healthy message, s', 'healthySeconds'),
            row('restart until a healthy message, s', 'restartSeconds'),
            row('bytes per retry after it', 'restartedBytesPerRetry'),
            row('successful retries/s when all are due', 'retriedPerSecond'),
          ],
        },
      ],
      targets: [target('before a restart', 'bytesPerRetry'), target('after a restart', 'restartedBytesPerRetry')],
    };
  },
};

async function figuresOf(bench: Workbench, order: Order): Promise<Figures> {
  const count = bench.scale.backlogCount;
  const step = count / STEPS;
  const input = { rootDir: await bench.directory(), order, hasRecovered: false };

  const first = await startFailingApplication(bench, input);
  await first.call('deliverHealthy', WARM_UP_MESSAGES);
  const baseBytes = await first.call('liveBytes');
  const rates: number[] = [];
  while (rates.length < STEPS) rates.push(step / (await first.call('deliverFailing', step)));
  const healthySeconds = await first.call('deliverHealthy', 1);
  const bytes = await first.call('liveBytes');
  await first.call('close');
  await first.stop();

  const startMs = performance.now();
  const restarted = await startFailingApplication(bench, input);
  await restarted.call('deliverHealthy', 1);
  const restartSeconds = (performance.now() - startMs) / 1_000;
  await restarted.call('deliverHealthy', WARM_UP_MESSAGES);
  const restartedBytes = await restarted.call('liveBytes');
  await restarted.call('close');
  await restarted.stop();

  const recovered = await startFailingApplication(bench, { ...input, hasRecovered: true });
  await recovered.call('awaitRetries', 1);
  const retried = count * RETRIED_SHARE;
  const retriedPerSecond = retried / (await recovered.call('awaitRetries', retried));
  await recovered.stop();

  return {
    firstPerSecond: rates[0] as number,
    lastPerSecond: rates.at(-1) as number,
    bytesPerRetry: (bytes - baseBytes) / count,
    healthySeconds,
    restartSeconds,
    restartedBytesPerRetry: (restartedBytes - baseBytes) / count,
    retriedPerSecond,
  };
}

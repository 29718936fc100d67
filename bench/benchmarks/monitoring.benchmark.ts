import { setTimeout } from 'node:timers/promises';
import type { Benchmark, Target } from '../harness/benchmark.js';
import type { DispatcherSettings } from '../harness/broker.js';
import { Consumer } from '../harness/consumer.js';
import { messageOf, topicOf } from '../harness/messages.js';
import { bodyOf, metricOf, startOperatedBroker, type OperatedBroker } from '../harness/operated-broker.js';
import { cpuMsOf } from '../harness/process-usage.js';
import { interleaved } from '../harness/rounds.js';
import { median, seriesOf } from '../harness/statistics.js';
import { storeTopics } from '../harness/stored-messages.js';
import type { Workbench } from '../harness/workbench.js';

const REPEATS = 5;
/** A publish that takes longer counts as stalled. */
const STALL_MS = 100;
const IDLE_CHECK_MS = 200;
const MAX_IDLE_CHECKS = 150;

interface Route {
  readonly path: string;
  readonly lagIn: (body: string) => number;
}

const SCRAPE: Route = { path: '/metrics', lagIn: (body) => metricOf(body, 'mmmq_lag_messages') };
const OVERVIEW: Route = { path: '/admin/v1/overview', lagIn: (body) => (JSON.parse(body) as { lag: number }).lag };

interface Stored {
  readonly dataDir: string;
  readonly dispatcher: DispatcherSettings;
  readonly lag: number;
}

interface Round {
  readonly firstMs: number;
  /** The median of the requests after the first. */
  readonly repeatedMs: number;
  readonly worstBeforeMs: number;
  readonly worstDuringMs: number;
}

export const monitoring: Benchmark = {
  name: 'monitoring',
  description: 'with many topics, a scrape and the overview are fast and do not stall publishes',

  async measure(bench) {
    const { rounds, topicCount } = bench.scale;
    const topicNames = Array.from({ length: topicCount }, (_, index) => `bench.stored.${index}`);
    // It never responds, so a topic's one message stays undelivered.
    const consumer = await Consumer.start(bench);
    await consumer.hold();
    const dispatcher = { name: 'bench', host: consumer.url, patterns: ['bench.stored.*'] };
    const caughtUp = { dataDir: await bench.directory(), dispatcher, lag: 0 };
    const lagging = { dataDir: await bench.directory(), dispatcher, lag: topicCount };
    await storeTopics(caughtUp.dataDir, topicNames, [dispatcher]);
    await storeTopics(lagging.dataDir, topicNames, [dispatcher], 0);

    const results = await interleaved(rounds, 'monitoring', {
      'scrape, caught up': () => measureRoute(bench, caughtUp, SCRAPE),
      'overview, caught up': () => measureRoute(bench, caughtUp, OVERVIEW),
      'scrape, lagging in all': () => measureRoute(bench, lagging, SCRAPE),
      'overview, lagging in all': () => measureRoute(bench, lagging, OVERVIEW),
    });
    const title = `${topicCount.toLocaleString('en')} topics`;
    const rows = Object.entries(results).map(([subject, each]) => [
      subject,
      seriesOf(each, ({ firstMs }) => firstMs),
      seriesOf(each, ({ repeatedMs }) => repeatedMs),
      seriesOf(each, ({ worstBeforeMs }) => worstBeforeMs),
      seriesOf(each, ({ worstDuringMs }) => worstDuringMs),
    ]);
    return {
      tables: [{ columns: [title, 'first ms', 'repeated ms', 'worst publish before, ms', 'during, ms'], rows }],
      targets: Object.entries(results).flatMap(([subject, each]): Target[] => [
        {
          label: `${title}, ${subject}: the slower of first and repeated, ms`,
          measured: seriesOf(each, ({ firstMs, repeatedMs }) => Math.max(firstMs, repeatedMs)),
          rule: { atMost: 1_000 },
        },
        {
          label: `${title}, ${subject}: worst publish, ms`,
          measured: seriesOf(each, ({ worstDuringMs }) => worstDuringMs),
          rule: { atMost: STALL_MS },
        },
      ]),
    };
  },
};

/** Starts a new broker, because the routes share a cache that the first request fills. */
async function measureRoute(bench: Workbench, { dataDir, dispatcher, lag }: Stored, route: Route): Promise<Round> {
  const { warmUpMs } = bench.scale;
  const broker = await startOperatedBroker(bench, dataDir, [dispatcher], {});
  await untilIdle(broker.server.pid);
  await worstPublishMsDuring(broker, setTimeout(warmUpMs));
  const worstBeforeMs = await worstPublishMsDuring(broker, setTimeout(warmUpMs));

  const timesMs: number[] = [];
  const request = async (): Promise<void> => {
    while (timesMs.length <= REPEATS) {
      const startTimeMs = performance.now();
      const body = await broker.get(route.path);
      timesMs.push(performance.now() - startTimeMs);
      if (route.lagIn(body) !== lag) throw new Error(`${route.path} reports a lag of ${route.lagIn(body)}, not ${lag}`);
    }
  };
  const worstDuringMs = await worstPublishMsDuring(broker, request());
  // A graceful stop would wait for the consumer's responses.
  await broker.server.stop('SIGKILL');
  const [firstMs = Number.NaN, ...repeated] = timesMs;
  return { firstMs, repeatedMs: median(repeated), worstBeforeMs, worstDuringMs };
}

/** A dispatcher still loads its checkpoints after the broker is ready. That cost belongs to startup. */
async function untilIdle(pid: number): Promise<void> {
  for (let check = 0; check < MAX_IDLE_CHECKS; check += 1) {
    const beforeMs = cpuMsOf(pid) ?? 0;
    await setTimeout(IDLE_CHECK_MS);
    if ((cpuMsOf(pid) ?? 0) - beforeMs <= IDLE_CHECK_MS / 20) return;
  }
  throw new Error('the broker did not become idle after startup');
}

/** Publishes from one client until `activity` ends, so that any pause of the broker delays a publish. */
async function worstPublishMsDuring(broker: OperatedBroker, activity: Promise<unknown>): Promise<number> {
  const headers = { authorization: broker.authorization, 'content-type': 'application/json' };
  const request = { method: 'POST', headers, body: messageOf(topicOf(0), 256) };
  const state = { isActive: true, worstMs: 0 };
  const publish = async (): Promise<void> => {
    while (state.isActive) {
      const startTimeMs = performance.now();
      await bodyOf(`${broker.server.url}/messages`, request);
      state.worstMs = Math.max(state.worstMs, performance.now() - startTimeMs);
    }
  };
  await Promise.all([publish(), activity.finally(() => (state.isActive = false))]);
  return state.worstMs;
}

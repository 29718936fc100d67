import type { Benchmark } from '../../harness/benchmark.js';
import { interleaved } from '../../harness/rounds.js';
import { ratioOf, seriesOf } from '../../harness/statistics.js';
import { measureDispatch, type DispatchFigures } from '../cdc/dispatch.measurement.js';
import { connectorDispatch, relayDispatch, startServers } from '../cdc/dispatches.js';
import type { Subject } from '../servers/subject.js';

const DEFAULT = 'polling, default';
const FAN_IN = 'polling, fan-in 32';

/** Compares the relay and Debezium on one PostgreSQL and one Kafka. It starts its own, for logical decoding. */
export function cdc(subjects: readonly Subject[]): Benchmark {
  return {
    name: 'cdc',
    description:
      'outbox to Kafka by polling and by CDC: a stored backlog of one event per transaction, ' +
      'and the time from a commit to a readable record',

    async measure(bench) {
      if (!subjects.some(({ peer }) => peer === 'Kafka')) return { tables: [], targets: [] };
      const { rounds, measureMs, outbox } = bench.scale;
      const sizes = { backlog: outbox.events * 5, latencyMs: measureMs * 2 };
      // The slowest subject gets a smaller backlog, so that a round takes seconds.
      const smaller = { ...sizes, backlog: outbox.events };
      const servers = await startServers(bench);
      const byDefault = await relayDispatch(servers, 'default', {});
      const fanIn = await relayDispatch(servers, 'fan_in', { fanIn: 32 });
      const connector = await connectorDispatch(servers);
      // A worker runs for weeks, so its first, interpreted pass is not counted.
      await measureDispatch(connector, { ...sizes, latencyMs: 0 });
      const results = await interleaved(rounds, 'cdc', {
        [DEFAULT]: () => measureDispatch(byDefault, smaller),
        [FAN_IN]: () => measureDispatch(fanIn, sizes),
        CDC: () => measureDispatch(connector, sizes),
      });
      const ratio = (figures: readonly DispatchFigures[]): ReturnType<typeof ratioOf> =>
        ratioOf(figures, results[DEFAULT], ({ perSecond }) => perSecond);
      const table = {
        columns: [
          `${sizes.backlog} stored (default: ${smaller.backlog})`,
          'per second',
          'this / default',
          'latency p50 ms',
          'latency p99 ms',
        ],
        rows: Object.entries(results).map(([name, figures]) => [
          name,
          seriesOf(figures, ({ perSecond }) => perSecond),
          ratio(figures),
          seriesOf(figures, ({ p50Ms }) => p50Ms),
          seriesOf(figures, ({ p99Ms }) => p99Ms),
        ]),
      };
      const label = 'CDC / default polling, events per second';
      return { tables: [table], targets: [{ label, measured: ratio(results.CDC), rule: { atLeast: 2 } }] };
    },
  };
}

import { setTimeout } from 'node:timers/promises';
import type { Benchmark } from '../../harness/benchmark.js';
import { conditions } from '../../harness/conditions.js';
import { interleaved } from '../../harness/rounds.js';
import { ratioOf, seriesOf } from '../../harness/statistics.js';
import type { Workbench } from '../../harness/workbench.js';
import { flushAll, withRedis } from '../clients/redis-connection.js';
import { type AddFigures, startFleetProcess } from '../jobs/fleet.js';
import { type JobSystem, machineMs } from '../jobs/member.js';
import type { Subject } from '../servers/subject.js';

const REDIS = 'add on Redis, appendfsync always';

/** The latency of a directory with `deferIndexSync`, as `MmmqModule` has it. */
export function oneCaller(subjects: readonly Subject[]): Benchmark {
  return {
    name: 'one-caller',
    description: 'one caller awaits each add or publish, and nothing else runs',

    async measure(bench) {
      const port = subjects.find(({ peer, mode }) => peer === 'BullMQ' && mode === 'synced')?.endpoint.port;
      const newStore = async () => ({ dir: await bench.directory(), deferIndexSync: true });
      const turns: Record<string, () => Promise<AddFigures>> = {
        add: async () => latencyOf(bench, { kind: 'mmmq', options: await newStore() }),
        produce: async () => latencyOf(bench, { kind: 'events', topicCount: 1, ...(await newStore()) }),
        ...(port !== undefined && { [REDIS]: () => latencyOf(bench, { kind: 'redis', port }) }),
      };
      const results = await interleaved(bench.scale.rounds, 'one caller', turns);
      if (port !== undefined) await withRedis(port, flushAll);

      const rows = Object.entries(results).map(([name, rounds]) => [
        name,
        seriesOf(rounds, ({ p50Ms }) => p50Ms),
        seriesOf(rounds, ({ p99Ms }) => p99Ms),
      ]);
      const targets = ['add', 'produce'].map((name) => ({
        label: `p50 of ${name} / ${REDIS}`,
        measured: results[REDIS] && ratioOf(results[name] ?? [], results[REDIS], ({ p50Ms }) => p50Ms),
        rule: { atMost: 1.1 },
      }));
      return {
        tables: [{ columns: ['one caller', 'p50 ms', 'p99'], rows }],
        targets: conditions.syncMs === undefined ? [] : targets,
      };
    },
  };
}

async function latencyOf(bench: Workbench, system: JobSystem): Promise<AddFigures> {
  const caller = await startFleetProcess(bench, system);
  await caller.call('addOne');
  await caller.call('startAdding', { loops: { count: 1, pauseMs: 0 } });
  await setTimeout(bench.scale.warmUpMs);
  const startMs = machineMs();
  await setTimeout(bench.scale.measureMs);
  const period = { startMs, endMs: machineMs() };
  await caller.call('stopAdding');
  const figures = await caller.call('addsIn', period);
  await caller.stop();
  return figures;
}

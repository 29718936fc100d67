import { serveGroupCommit } from '../baselines/group-commit.js';
import { startBroker } from '../harness/broker.js';
import type { Target, Benchmark, Table } from '../harness/benchmark.js';
import type { Contender } from '../harness/contender.js';
import { publishesTo } from '../harness/load-generator.js';
import type { Workload } from '../harness/workload.js';
import type { Measurement } from '../harness/measurement.js';
import { programPath } from '../harness/program.js';
import { sideBySide } from '../harness/rounds.js';
import { MAIN_WORKLOAD } from '../harness/scale.js';
import { ratioOf } from '../harness/statistics.js';
import { MEASUREMENT_COLUMNS, measurementCells } from './measurement.table.js';

export const publish: Benchmark = {
  name: 'publish',
  description:
    'with many clients, the broker is close to a bare group-commit server and several times as fast as a plain ' +
    'Nest controller',

  async measure(bench) {
    const { scale } = bench;
    const broker = await startBroker(bench, await bench.directory());
    const groupCommit = await serveGroupCommit(bench);
    const nestController = await bench.serve(programPath('baselines', 'nest-controller'), {
      input: await bench.directory(),
    });
    const bareHttp = await bench.serve(programPath('baselines', 'bare-http'));

    const tables: Table[] = [];
    const targets: Target[] = [];
    for (const workload of scale.workloads) {
      const title = titleOf(workload);
      const isMain = workload === MAIN_WORKLOAD;
      // These baselines run only with the main workload.
      const mainOnly = {
        'plain Nest controller': () => publishesTo(bench, nestController, workload, '/plain-messages'),
        'bare HTTP server': () => publishesTo(bench, bareHttp, workload),
      };
      const subjects: Readonly<Record<string, () => Promise<Contender>>> = {
        broker: () => publishesTo(bench, broker, workload),
        'bare group-commit server': () => publishesTo(bench, groupCommit, workload),
        ...(isMain ? mainOnly : {}),
      };
      const results = await sideBySide(scale, title, subjects);
      const of = (subject: string): readonly Measurement[] => results[subject] ?? [];
      const [ours, bare, plain, http] = [
        of('broker'),
        of('bare group-commit server'),
        of('plain Nest controller'),
        of('bare HTTP server'),
      ];
      tables.push({
        columns: [title, ...MEASUREMENT_COLUMNS, 'broker / this'],
        rows: Object.entries(results).map(([subject, rounds]) => [
          subject,
          ...measurementCells(rounds),
          ratioOf(ours, rounds, ({ perSecond }) => perSecond),
        ]),
      });
      if (!isMain) continue;
      targets.push(
        {
          label: `${title}: per second / bare group-commit server`,
          measured: ratioOf(ours, bare, ({ perSecond }) => perSecond),
          rule: { atLeast: 0.95 },
        },
        {
          label: `${title}: per second / plain Nest controller`,
          measured: ratioOf(ours, plain, ({ perSecond }) => perSecond),
          rule: { atLeast: 4 },
        },
        {
          label: `${title}: CPU per publish / bare group-commit server`,
          measured: ratioOf(ours, bare, ({ cpuMicros }) => cpuMicros),
          rule: { atMost: 1.5 },
        },
        {
          label: `${title}: bare HTTP server / broker (load generator headroom)`,
          measured: ratioOf(http, ours, ({ perSecond }) => perSecond),
          rule: { atLeast: 1.2 },
        },
      );
    }
    return { tables, targets };
  },
};

function titleOf({ clients, messageBytes, topics }: Workload): string {
  return `${clients} clients, ${messageBytes} B, ${topics === 1 ? '1 topic' : `${topics} topics`}`;
}

import type { Benchmark } from '../harness/benchmark.js';
import { programPath, runProgram } from '../harness/program.js';
import { inRounds, oneByOne } from '../harness/rounds.js';
import type { StartCost } from '../harness/start-cost.js';
import { ratioOf, seriesOf } from '../harness/statistics.js';

type Subject = 'empty Nest application' | 'README example';

/** A start is short, and garbage collection makes its figures vary. */
const STARTS_PER_ROUND = 5;

export const start: Benchmark = {
  name: 'start',
  description: 'LocalModule adds little to the start of a Nest application',

  async measure(bench) {
    const results = await inRounds(bench.scale.rounds * STARTS_PER_ROUND, 'start', (round) =>
      oneByOne<Subject, StartCost>(round, {
        'empty Nest application': () => runProgram(programPath('baselines', 'empty-application'), null),
        'README example': async () => runProgram(programPath('harness', 'local-application'), await bench.directory()),
      }),
    );
    const { 'empty Nest application': empty, 'README example': example } = results;
    return {
      tables: [
        {
          columns: ['application', 'CPU ms', 'resident MB'],
          rows: Object.entries(results).map(([subject, costs]) => [
            subject,
            seriesOf(costs, ({ cpuMs }) => cpuMs),
            seriesOf(costs, ({ memoryMb }) => memoryMb),
          ]),
        },
      ],
      targets: [
        {
          label: 'CPU time / empty application',
          measured: ratioOf(example, empty, ({ cpuMs }) => cpuMs),
          rule: { atMost: 1.5 },
        },
        {
          label: 'extra resident MB',
          measured: example.map(({ memoryMb }, round) => memoryMb - (empty[round]?.memoryMb ?? Number.NaN)),
          rule: { atMost: 20 },
        },
      ],
    };
  },
};

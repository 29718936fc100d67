import type { Benchmark } from '../harness/benchmark.js';
import { programPath, runProgram } from '../harness/program.js';
import { inRounds, oneByOne } from '../harness/rounds.js';
import type { StartCost } from '../harness/start-cost.js';
import { ratioOf, seriesOf } from '../harness/statistics.js';

type Subject = 'empty Nest application' | 'a listener on MmmqModule' | 'the same on LocalModule';

/** A start is short, and garbage collection makes its figures vary. */
const STARTS_PER_ROUND = 5;

export const start: Benchmark = {
  name: 'start',
  description: 'MmmqModule adds little to the start of a Nest application',

  async measure(bench) {
    const runExample = async (program: string): Promise<StartCost> =>
      runProgram(programPath('harness', program), await bench.directory());
    const results = await inRounds(bench.scale.rounds * STARTS_PER_ROUND, 'start', (round) =>
      oneByOne<Subject, StartCost>(round, {
        'empty Nest application': () => runProgram(programPath('baselines', 'empty-application'), null),
        'a listener on MmmqModule': () => runExample('listener-application'),
        'the same on LocalModule': () => runExample('local-application'),
      }),
    );
    const {
      'empty Nest application': empty,
      'a listener on MmmqModule': example,
      'the same on LocalModule': local,
    } = results;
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
          label: 'CPU time / LocalModule',
          measured: ratioOf(example, local, ({ cpuMs }) => cpuMs),
          rule: { atMost: 1.15 },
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

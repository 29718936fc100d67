import type { Benchmark, Target } from '../harness/benchmark.js';
import { CalledProgram } from '../harness/called-program.js';
import type { Contender } from '../harness/contender.js';
import type { DurableCalls, DurableRun } from '../harness/durable-application.program.js';
import { programPath } from '../harness/program.js';
import { sideBySide } from '../harness/rounds.js';
import { ratioOf, seriesOf } from '../harness/statistics.js';
import type { Workbench } from '../harness/workbench.js';

const LISTENER = 'produce and a listener';
const PLAIN_EMIT = 'emit in memory, without mmmq';

export const durable: Benchmark = {
  name: 'durable',
  description: 'a durable handler is about as fast as produce and a listener, and slows no other emit',

  async measure(bench) {
    const results = await sideBySide(bench.scale, 'durable', {
      [LISTENER]: () => application(bench, 'produce'),
      '@DurableOnEvent': () => application(bench, 'emitAsync'),
      '@DurableEventsHandler': () => application(bench, 'publish'),
      [PLAIN_EMIT]: () => application(bench, 'emitWithoutMmmq'),
      'emit in memory': () => application(bench, 'emit'),
    });
    type Subject = keyof typeof results;
    const target = (subject: Subject, baseline: Subject, atLeast: number): Target => ({
      label: `${subject}: per second / ${baseline}`,
      measured: ratioOf(results[subject], results[baseline], Number),
      rule: { atLeast },
    });
    const rows = Object.entries(results).map(([subject, rounds]) => [subject, seriesOf(rounds, Number)]);
    return {
      tables: [{ columns: ['an order with a date and three items', 'handled per second'], rows }],
      targets: [
        target('@DurableOnEvent', LISTENER, 0.8),
        target('@DurableEventsHandler', LISTENER, 0.8),
        target('emit in memory', PLAIN_EMIT, 0.9),
      ],
    };
  },
};

/** Its result is the number of handled events per second. */
async function application(bench: Workbench, way: DurableRun['way']): Promise<Contender<number>> {
  const run: DurableRun = { store: await bench.directory(), way };
  const program = await CalledProgram.start<DurableCalls>(bench, programPath('harness', 'durable-application'), run);
  const total = { handled: 0, tookMs: 0 };
  return {
    warmUp: async (ms) => void (await program.call('run', ms)),
    slice: async ({ countedMs }) => {
      const { handled, tookMs } = await program.call('run', countedMs);
      total.handled += handled;
      total.tookMs += tookMs;
    },
    result: async () => (total.handled / total.tookMs) * 1_000,
    end: () => program.stop(),
  };
}

import { join } from 'node:path';
import type { Benchmark } from '../../harness/benchmark.js';
import { CalledProgram } from '../../harness/called-program.js';
import { interleaved } from '../../harness/rounds.js';
import { ratioOf, type Series } from '../../harness/statistics.js';
import type { Workbench } from '../../harness/workbench.js';
import type { Subject } from '../servers/subject.js';
import { syncDisks } from './comparison.js';
import { delayCommits } from './fleet.benchmark.js';
import { inNewDatabase } from './jobs.benchmark.js';

const COMMIT_MS = 3;

/** `batch` is `MmmqModule` with that option. */
type Variant = 'MmmqModule' | 'LocalModule' | 'batch';

export interface ListenerInput {
  readonly variant: Variant;
  readonly store: { readonly dir: string } | { readonly url: string };
}

export interface ListenerCalls {
  /** Stores a backlog, and then returns the messages per second that the listener gets. */
  readonly rate: (count: number, warmUpMs: number, measureMs: number) => Promise<number>;
}

/** `LocalModule` is the baseline, because by default it syncs a checkpoint after every message. */
export function defaultListener(subjects: readonly Subject[]): Benchmark {
  return {
    name: 'default-listener',
    description: 'an empty listener handles the backlog of one topic',

    async measure(bench) {
      const compare = (title: string, rate: (variant: Variant) => Promise<number>): Promise<Record<Variant, Series>> =>
        interleaved(bench.scale.rounds, title, {
          MmmqModule: () => rate('MmmqModule'),
          LocalModule: () => rate('LocalModule'),
          batch: () => rate('batch'),
        });
      const files = await compare('files', async (variant) =>
        rateOf(bench, { variant, store: { dir: await bench.directory() } }),
      );
      const port = subjects.find(({ peer }) => peer === 'PostgreSQL')?.endpoint.port;
      const onPostgres = `PostgreSQL, ${COMMIT_MS} ms commit`;
      const postgres =
        port === undefined
          ? undefined
          : await compare(onPostgres, (variant) =>
              inNewDatabase(port, async (url) => {
                await delayCommits(url, COMMIT_MS);
                return rateOf(bench, { variant, store: { url } });
              }),
            );
      const stores = [
        { name: 'files', rates: files, atLeast: 3 },
        { name: onPostgres, rates: postgres, atLeast: 5 },
      ];
      return {
        tables: [
          {
            columns: ['messages/s', 'MmmqModule', 'LocalModule', 'MmmqModule with batch'],
            rows: stores.map(({ name, rates }) => [name, rates?.MmmqModule, rates?.LocalModule, rates?.batch]),
          },
        ],
        targets: stores.map(({ name, rates, atLeast }) => ({
          label: `${name}: MmmqModule / LocalModule`,
          measured: rates && ratioOf(rates.MmmqModule, rates.LocalModule, (rate) => rate),
          rule: { atLeast },
        })),
      };
    },
  };
}

async function rateOf(bench: Workbench, input: ListenerInput): Promise<number> {
  const { deliveryCount, warmUpMs, measureMs } = bench.scale;
  const script = join(import.meta.dirname, '../jobs/default-listener.program.js');
  await syncDisks();
  const program = await CalledProgram.start<ListenerCalls>(bench, script, input);
  const rate = await program.call('rate', deliveryCount, warmUpMs, measureMs);
  await program.stop();
  return rate;
}

import { setTimeout } from 'node:timers/promises';
import type { Benchmark } from '../../harness/benchmark.js';
import { interleaved } from '../../harness/rounds.js';
import { percentile } from '../../harness/statistics.js';
import { completionOf } from '../jobs/member.js';
import { onPostgres, startProcess, stopProcesses, withQueues, type PostgresProcess } from '../jobs/postgres-process.js';
import type { Subject } from '../servers/subject.js';
import { inNewDatabase } from './jobs.benchmark.js';

/** The pause before a transaction is random, so that commits do not keep in step with a poll. */
const MIN_PAUSE_MS = 100;
const MAX_PAUSE_MS = 300;
const WARM_UP_COMMITS = 3;
const NAME = 'commit to processor';

/** One process adds a job with `inTransaction`, and an idle worker in another process runs it. */
export function jobCommit(subjects: readonly Subject[]): Benchmark {
  return {
    name: 'job-commit',
    description: "a job starts soon after the application's transaction commits",

    measure: onPostgres(subjects, async (bench, port) => {
      const processes = await Promise.all([startProcess(bench), startProcess(bench)]);
      const run = (): Promise<number[]> => latenciesOf(...processes, bench.scale.postgresJobs.commits);
      const { [NAME]: rounds } = await interleaved(bench.scale.rounds, 'job-commit', {
        [NAME]: () => inNewDatabase(port, (url) => withQueues(processes, url, run)),
      });
      await stopProcesses(processes);
      const [p50, p99] = [50, 99].map((percent) => rounds.map((latencies) => percentile(latencies, percent)));
      return {
        tables: [{ columns: ['idle worker', 'p50 ms', 'p99 ms'], rows: [[NAME, p50, p99]] }],
        targets: [{ label: `${NAME}, p50 ms`, measured: p50, rule: { atMost: 100 } }],
      };
    }),
  };
}

async function latenciesOf(producer: PostgresProcess, worker: PostgresProcess, count: number): Promise<number[]> {
  await worker.call('work', {});
  const commits: (readonly [id: string, ms: number])[] = [];
  while (commits.length < WARM_UP_COMMITS + count) {
    await setTimeout(MIN_PAUSE_MS + Math.random() * (MAX_PAUSE_MS - MIN_PAUSE_MS));
    commits.push(await producer.call('commit'));
    await completionOf([worker], commits.length);
  }
  const starts = new Map(await worker.call('starts'));
  return commits.slice(WARM_UP_COMMITS).map(([id, commitMs]) => (starts.get(id) ?? Number.NaN) - commitMs);
}

import type { Benchmark } from '../../harness/benchmark.js';
import { interleaved } from '../../harness/rounds.js';
import type { Workbench } from '../../harness/workbench.js';
import { walBytesOf } from '../jobs/database-work.js';
import { SYSTEMS } from '../jobs/fleet-options.js';
import { startFleetProcess } from '../jobs/fleet.js';
import type { JobSystem } from '../jobs/member.js';
import { onPostgres } from '../jobs/postgres-process.js';
import type { Subject } from '../servers/subject.js';
import { inNewDatabase } from './jobs.benchmark.js';

/** Without batches, each job pays for whole steps. */
export function jobWal(subjects: readonly Subject[]): Benchmark {
  return {
    name: 'job-wal',
    description: 'the WAL that a job writes if it is added and run alone',

    measure: onPostgres(subjects, async (bench, port) => {
      const on = (system: (url: string) => JobSystem) => (): Promise<number> =>
        inNewDatabase(port, (url) => bytesPerJob(bench, url, system(url)));
      const rounds = await interleaved(bench.scale.rounds, 'job-wal', {
        [SYSTEMS.postgres]: on((url) => ({ kind: 'mmmq', options: { postgres: { url } } })),
        [SYSTEMS['bullmq-postgres']]: on((url) => ({ kind: 'postgresql', url })),
        [SYSTEMS['pg-boss-10']]: on((url) => ({ kind: 'pg-boss-10', url })),
      });
      return {
        tables: [{ columns: ['one job at a time', 'WAL bytes/job'], rows: Object.entries(rounds) }],
        targets: [],
      };
    }),
  };
}

async function bytesPerJob(bench: Workbench, url: string, system: JobSystem): Promise<number> {
  const count = bench.scale.postgresJobs.commits;
  const member = await startFleetProcess(bench, system);
  await member.call('work');
  // The first change of each page writes all of it.
  await member.call('runOneAtATime', count);
  const before = await walBytesOf(url);
  await member.call('runOneAtATime', count);
  const bytes = (await walBytesOf(url)) - before;
  await member.stop();
  return bytes / count;
}

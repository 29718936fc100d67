import type { Benchmark } from '../../harness/benchmark.js';
import { withClient } from '../../harness/postgres.js';
import { interleaved } from '../../harness/rounds.js';
import { ratioOf, seriesOf } from '../../harness/statistics.js';
import type { Workbench } from '../../harness/workbench.js';
import { onPostgres, SCHEMA } from '../jobs/postgres-process.js';
import type { PeerOptions } from '../options.js';
import type { Subject } from '../servers/subject.js';
import { inNewDatabase } from './jobs.benchmark.js';
import { afterRestart, openApplication, type Restarted } from './many-jobs.benchmark.js';

const JOB_BYTES = 250;
/** The highest that a connection allows. The default would reject an add to ten million jobs. */
const LIMITS = { maxJobs: 16_000_000 };
const COLUMNS = {
  'start ms': 'restartMs',
  'add ms': 'addMs',
  'take ms': 'takeMs',
  'count ms': 'countMs',
  'resident MB': 'restartedMb',
} as const;

/** Appends $1 copies of the only job, with the ids and positions that adds would give them. */
const MULTIPLY = `
WITH copies AS (
  INSERT INTO job_rows (queue_id, score, seq, version, key, state, created_at, priority, delay, attempts_made,
    attempts_started, details, body)
  SELECT j.queue_id, j.score, q.seq + n, q.seq + n, (q.last_id + n)::text, j.state, j.created_at, j.priority, j.delay,
    j.attempts_made, j.attempts_started, j.details, j.body
  FROM job_rows j JOIN job_queues q ON q.id = j.queue_id, generate_series(1, $1::bigint) n
)
UPDATE job_queues SET seq = seq + $1, last_id = last_id + $1, counts[1] = counts[1] + $1`;

/** Fills two databases once, and starts a new process on each in every round. */
export function jobRows(subjects: readonly Subject[], { storedJobs }: PeerOptions): Benchmark {
  return {
    name: 'job-rows',
    description: 'the number of jobs in PostgreSQL does not affect a process',

    measure: onPostgres(subjects, async (bench, port) => {
      const [few, many] = [bench.scale.postgresJobs.fewStored, storedJobs ?? bench.scale.postgresJobs.manyStored];
      const rounds = await inNewDatabase(port, (fewUrl) =>
        inNewDatabase(port, async (manyUrl) =>
          interleaved(bench.scale.rounds, 'job-rows', {
            few: await filled(bench, fewUrl, few),
            many: await filled(bench, manyUrl, many),
          }),
        ),
      );
      const rowOf = (count: number, results: readonly Restarted[]) => [
        count.toLocaleString('en'),
        ...Object.values(COLUMNS).map((figure) => seriesOf(results, (figures) => figures[figure])),
      ];
      const columns = [`waiting jobs of ${JOB_BYTES} B`, ...Object.keys(COLUMNS)];
      return {
        tables: [{ columns, rows: [rowOf(few, rounds.few), rowOf(many, rounds.many)] }],
        targets: Object.entries(COLUMNS).map(([column, figure]) => ({
          label: `${column} with ${many.toLocaleString('en')} jobs / with ${few.toLocaleString('en')}`,
          measured: ratioOf(rounds.many, rounds.few, (figures) => figures[figure]),
          rule: { atMost: 1.5 },
        })),
      };
    }),
  };
}

/** @returns the measurement of one round on the filled database */
async function filled(bench: Workbench, url: string, count: number): Promise<() => Promise<Restarted>> {
  console.error(`  job-rows, filling: ${count.toLocaleString('en')} jobs`);
  const start = () =>
    openApplication(bench, {
      store: { kind: 'mmmq', options: { postgres: { url }, limits: LIMITS } },
      jobBytes: JOB_BYTES,
    });
  const filling = await start();
  await filling.application.call('fill', 1);
  await filling.stop();
  await withClient(
    url,
    async (client) => {
      await client.query(MULTIPLY, [count - 1]);
      // Otherwise autovacuum and a checkpoint would process the new rows during the measurement.
      await client.query('VACUUM (ANALYZE) job_rows');
      await client.query('CHECKPOINT');
    },
    SCHEMA,
  );
  return () => afterRestart(bench, start, count);
}

import { posix } from 'node:path';
import type { Mutant } from '../mutant.js';

function mutant(name: string, spec: string, file: string, find: string, replace: string): Mutant {
  const path = `test/${spec.includes('/') ? spec : `queues/${spec}`}.spec.ts`;
  return {
    name,
    insteadOfSweep: { spec: path, because: "the broker's sweep has no job queues" },
    edits: [{ file: posix.join('src/jobs/queues', `${file}.ts`), find, replace }],
  };
}

/** The store of job queues. */
export const JOB_QUEUES_MUTANTS: readonly Mutant[] = [
  mutant(
    'a group of jobs is acknowledged although its last record was not stored',
    'model',
    'store/group-commit',
    'offsets.length < encoded.requiredCount',
    'offsets.length < encoded.requiredCount - 1',
  ),
  mutant(
    'compaction trims a text that a job has taken over meanwhile',
    'model',
    'store/queue-compaction',
    'if (previous === undefined || !needs(previous, part)) late.push(part);',
    'void [previous, part];',
  ),
  mutant(
    'a group of jobs whose start was trimmed is dropped',
    'model',
    'store/log/replay',
    'header.previousOffset < this.#firstOffset',
    'header.previousOffset < 0',
  ),
  mutant(
    'the log of jobs is trimmed before the copies are stored',
    'crash-sweep',
    'store/queue-compaction',
    'await this.#copy(pass, ',
    'void this.#copy(pass, ',
  ),
  mutant(
    'job ids of a lost record are given out again',
    'damage',
    'store/queue-store',
    'if (lostAt !== undefined) skipLostIds(tx, lostAt);',
    'void [lostAt, skipLostIds];',
  ),
  mutant(
    'a repeated job call runs again',
    'protocol',
    'store/queue-store',
    'this.#receipts.once(tx, queue, callId, apply)',
    'apply(tx)',
  ),
  mutant(
    "a blocked event loop counts against a job's lock",
    'outages',
    'model/running-clock',
    'gapMs > this.maxGapMs',
    'gapMs > this.maxGapMs * 1000',
  ),
  mutant(
    "a stuck disk counts against a job's lock",
    'outages',
    'store/group-commit',
    'const STUCK_MS = 100;',
    'const STUCK_MS = Infinity;',
  ),
  mutant(
    'every job that was active in a crash is blamed',
    'suspects',
    'model/rules/stalls',
    'isAlone ||',
    'isAlone || crashes > 0 ||',
  ),
  mutant(
    'a compaction trusts an index that has lost a row',
    'job-index/index',
    'store/queue-compaction',
    'if (keeper.state.index !== undefined) await keeper.check(isStopped);',
    '',
  ),
  mutant(
    'a compaction trims what the index needs for a start',
    'job-index/index',
    'store/queue-compaction',
    'if (keeper.savedOffset < oldest()) await saveIndex();',
    '',
  ),
  mutant(
    'an index is used with a restored log',
    'job-index/index',
    'store/row-index/state-keeper',
    'crc32(payload) !== checksum',
    'checksum === undefined',
  ),
  mutant(
    'an index claims changes that it has not saved yet',
    'job-index/crash-sweep',
    'store/row-index/index-writer',
    'nextGeneration === Infinity ? mark',
    'nextGeneration > -1 ? mark',
  ),
  mutant(
    'a group is stored although a read of the index has failed',
    'job-index/index',
    'store/group-commit',
    'if (this.keeper.isDamaged) return conflictError(QUEUES_LOG);',
    '',
  ),
  mutant(
    'a list shows the outdated version of an evicted row',
    'job-index/twins',
    'model/state/tiered-rows',
    'if (!isOutdated(row.key)) yield',
    'if (isOutdated) yield',
  ),
  mutant(
    'a drain removes the jobs that are added between its steps',
    'large-removals',
    'model/rules/removal',
    'drainTaskOf(withDelayed, tx.state.seq)',
    'drainTaskOf(withDelayed, Number.MAX_VALUE)',
  ),
  mutant(
    'an add after a long gap replaces a job that its own option keeps',
    'expired-ids',
    'model/rules/retention',
    'ofState.filter((job) => free.has(keyOf(job)))',
    'ofState.filter(() => free.size >= 0)',
  ),
  mutant(
    'a paused group starts jobs',
    'one-group',
    'model/state/group-index',
    'if (isPaused === true) return false;',
    '',
  ),
  mutant(
    'new limits resume a paused group',
    'one-group',
    'model/rules/group-settings',
    'ownSettings(queue, id).isPaused === true',
    'false',
  ),
  mutant(
    'a shorter duration of a group leaves its idle worker asleep',
    'one-group',
    'model/rules/group-settings',
    'if (tx.database === undefined) endWindows(tx, queue);',
    'if (tx.database !== undefined) endWindows(tx, queue);',
  ),
  mutant(
    'a worker claims a job with the token of an abandoned attempt',
    'timeouts',
    '../bullmq/working.backend',
    'fetchNext === true && !this.#isAbandoned(token) ?',
    'fetchNext === true ?',
  ),
  mutant(
    'a shutdown deadline leaves its jobs to stall',
    'timeouts',
    '../bullmq/attempt-supervisor',
    'await job.moveToWait(token).catch(() => undefined);',
    'void [job, token];',
  ),
  mutant(
    'a step whose barrier has failed counts as not stored',
    'early-release.postgres',
    'postgres/job-database',
    ' || followsCommit(error);',
    ' || (followsCommit(error) && false);',
  ),
  mutant(
    'completeInTransaction can see a change that is not durable',
    'early-release.postgres',
    'postgres/job-database',
    "step.releasesEarly ? 'job_step_early' : 'job_step'",
    "'job_step_early'",
  ),
  mutant(
    'a node believes a notification that a crash has taken back',
    'early-release.postgres',
    'postgres/queue-watch',
    '?? Infinity) < sentAtMs)',
    '?? Infinity) < -sentAtMs)',
  ),
  {
    name: 'a second request of adds runs before the first',
    edits: [
      {
        file: 'src/jobs/queues/protocol/queue-server.ts',
        find: 'this.#lastBegun.get(client) !== follows[1]',
        replace: 'false',
      },
    ],
    insteadOfSweep: { spec: 'test/queues/following-adds.spec.ts', because: 'the sweep has no job protocol' },
  },
  {
    name: 'a second request of adds deletes the receipts of the first',
    edits: [
      { file: 'src/jobs/queues/protocol/queue-server.ts', find: 'follows?.[0] ?? firstSeq', replace: 'firstSeq' },
    ],
    insteadOfSweep: { spec: 'test/queues/following-adds.spec.ts', because: 'the sweep has no job protocol' },
  },
];

import type { Mutant } from '../mutant.js';
import { APPEND_MUTANTS } from './append.mutants.js';
import { CHECKPOINT_MUTANTS } from './checkpoint.mutants.js';
import { DEFERRED_INDEX_MUTANTS } from './deferred-index.mutants.js';
import { DELIVERY_MUTANTS } from './delivery.mutants.js';
import { JOB_QUEUES_MUTANTS } from './job-queues.mutants.js';
import { JOB_SQL_MUTANTS } from './job-sql.mutants.js';
import { LEASE_MUTANTS } from './lease.mutants.js';
import { OWNERSHIP_MUTANTS } from './ownership.mutants.js';
import { PUBLISH_MUTANTS } from './publish.mutants.js';
import { RECOVERY_MUTANTS } from './recovery.mutants.js';
import { RESERVE_MUTANTS } from './reserve.mutants.js';
import { ROTATION_MUTANTS } from './rotation.mutants.js';
import { ROW_LOCKS_MUTANTS } from './row-locks.mutants.js';
import { SYNCED_MUTANTS } from './synced.mutants.js';
import { TOPIC_MUTANTS } from './topic.mutants.js';
import { TRIM_MUTANTS } from './trim.mutants.js';

/*
 * These mutants are not listed, because another step makes up for the omitted one and no crash exposes them. Unit specs
 * cover all but one.
 *
 * - A rollback does not sync the segment. The leftover bytes are not indexed, the next append syncs the file, and
 *   startup truncates them. The sweep does detect a missing sync of the index.
 *   See file-topic-log.spec.ts, "is rolled back in the index first, with a sync for each file".
 * - Startup does not sync the last segment. Every indexed entry was synced before its position was written.
 *   See recovery.spec.ts, "truncates and syncs the index before the segment, and syncs all it relies on before
 *   serving".
 * - An index is not synced after its holes are filled. Until the next append syncs the file, startup finds the same
 *   holes and recovers the same positions. No unit spec covers this.
 * - A new checkpoint does not sync the topic directory. Topic creation has already synced it. The sweep detects the
 *   omission of both. See checkpoint.store.spec.ts, as below.
 * - A topic is created without its checkpoints directory. The first checkpoint creates the directory, and the first
 *   message recreates an empty topic.
 *   See checkpoint.store.spec.ts, "syncs every directory up to the topic if the checkpoints directory was missing".
 */
export const MUTANTS: readonly Mutant[] = [
  ...APPEND_MUTANTS,
  ...DEFERRED_INDEX_MUTANTS,
  ...ROTATION_MUTANTS,
  ...TRIM_MUTANTS,
  ...TOPIC_MUTANTS,
  ...RECOVERY_MUTANTS,
  ...SYNCED_MUTANTS,
  ...RESERVE_MUTANTS,
  ...CHECKPOINT_MUTANTS,
  ...PUBLISH_MUTANTS,
  ...DELIVERY_MUTANTS,
  ...LEASE_MUTANTS,
  ...OWNERSHIP_MUTANTS,
  ...JOB_QUEUES_MUTANTS,
  ...JOB_SQL_MUTANTS,
  ...ROW_LOCKS_MUTANTS,
];

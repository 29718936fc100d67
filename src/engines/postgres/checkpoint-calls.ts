import type { Checkpoint } from '../../core/index.js';
import { byteaArray, textArray } from './array-values.js';
import type { Statement } from './pipeline.js';
import type { TopicCall } from './shared-transactions.js';

export interface CheckpointWrite extends Checkpoint {
  readonly topicId: number;
  readonly dispatcher: string;
  readonly epoch: string;
  readonly revision: number;
}

/** Its row says whether the checkpoint was stored. */
export type CheckpointCall = CheckpointWrite & TopicCall;

const COMMIT_ONE = 'SELECT commit_checkpoint($1, $2, $3, $4, $5, $6)';
/** It waits for no claim, so it cannot deadlock, and does not need the lock on `cluster`. */
const COMMIT_ALL = `SELECT commit_checkpoint(claim.topic_id, dispatcher, epoch, revision, next_offset, state), place
  FROM unnest($1::integer[], $2::text[], $3::bigint[], $4::bigint[], $5::bigint[], $6::bytea[])
      WITH ORDINALITY AS given (topic, dispatcher, epoch, revision, next_offset, state, place),
    LATERAL (SELECT topic_id FROM claims WHERE topic_id = topic AND name = dispatcher
      FOR NO KEY UPDATE SKIP LOCKED) claim`;

export function checkpointCall(write: CheckpointWrite): CheckpointCall {
  const { topicId, dispatcher, epoch, revision, nextOffset, state = null } = write;
  const values = [topicId, dispatcher, epoch, revision, nextOffset, state];
  return { ...write, bytes: state?.length ?? 0, alone: [{ text: COMMIT_ONE, values }] };
}

export function combineCheckpoints(calls: readonly CheckpointCall[]): Statement[] {
  const values = [
    textArray(calls.map(({ topicId }) => topicId)),
    textArray(calls.map(({ dispatcher }) => dispatcher)),
    textArray(calls.map(({ epoch }) => epoch)),
    textArray(calls.map(({ revision }) => revision)),
    textArray(calls.map(({ nextOffset }) => nextOffset)),
    byteaArray(calls.map(({ state }) => state)).value,
  ];
  return [{ text: COMMIT_ALL, values }];
}

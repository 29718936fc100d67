import { KafkaRequestError, KafkaRequestFailure } from '../protocol/index.js';

/** A commit was not stored, because its generation has ended. Repeat it only if no other member had the partition. */
export class GroupFencedError extends KafkaRequestError {
  constructor(groupId: string, errorCode?: number) {
    super(
      `cannot commit for group ${groupId}: the group has rebalanced or removed this member`,
      KafkaRequestFailure.BROKER_ERROR,
      errorCode !== undefined,
      errorCode,
    );
  }
}

import { offsetCommitRequest } from '../../../src/kafka/group/group.requests.js';
import { GroupCoordinator, type CommittedOffset } from '../../../src/kafka/group/index.js';
import { KafkaCode, partitionKey } from '../../../src/kafka/protocol/index.js';

/** Changes a group from outside, as an operator does with Kafka's tools. */
export class GroupAdmin extends GroupCoordinator {
  /** Kafka returns UNKNOWN_MEMBER_ID while the group has members. */
  async commitWhileEmpty(offsets: readonly CommittedOffset[]): Promise<void> {
    const identity = { groupId: this.groupId, generationId: -1, memberId: '' };
    for (const one of await this.send(offsetCommitRequest(identity, offsets)))
      this.check(`set the offset of ${partitionKey(one)}`, one.errorCode);
  }

  /** Deletes the group with its offsets. Kafka returns NON_EMPTY_GROUP while it has members. */
  async delete(): Promise<void> {
    const { errorCode } = await this.send({
      name: 'DeleteGroups',
      key: 42,
      version: 1,
      write: (body) => body.int32(1).string(this.groupId),
      read: (body) => {
        // The throttle time, the length of an array of one, and the group id.
        body.skip(8).string();
        return { errorCode: body.int16() };
      },
    });
    if (errorCode !== KafkaCode.GROUP_ID_NOT_FOUND) this.check('delete the state', errorCode);
  }
}

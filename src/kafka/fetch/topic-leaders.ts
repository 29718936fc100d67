import {
  brokerError,
  KafkaCode,
  partitionKey,
  type BrokerAddress,
  type ClusterMetadata,
  type KafkaProtocol,
  type TopicPartition,
} from '../protocol/index.js';
import { NO_EPOCH } from './log-mark.js';

export interface PartitionLeader extends BrokerAddress {
  readonly nodeId: number;
  /** As of the look-up. The leader's own may be higher. */
  readonly leaderEpoch: number;
  /** Changes when the topic is recreated. */
  readonly topicId: string;
}

/** Remembers where partitions are led, until a request fails there. Concurrent look-ups share one request. */
export class TopicLeaders {
  private readonly known = new Map<string, Promise<ClusterMetadata>>();
  private next: { readonly topics: string[]; readonly response: Promise<ClusterMetadata> } | undefined;

  constructor(private readonly protocol: Pick<KafkaProtocol, 'metadata'>) {}

  /** @throws {KafkaRequestError} also if the partition does not exist or has no leader */
  async leaderOf(target: TopicPartition): Promise<PartitionLeader> {
    const { topic, partition } = target;
    try {
      const { topics, brokers } = await (this.known.get(topic) ?? this.lookUp(topic));
      const found = topics.get(topic);
      const { leaderId, leaderEpoch = NO_EPOCH } = found?.partitions[partition] ?? {};
      const leader = leaderId === undefined ? undefined : brokers.get(leaderId);
      if (found !== undefined && leaderId !== undefined && leader !== undefined)
        return { ...leader, nodeId: leaderId, leaderEpoch, topicId: found.topicId };
      const code = leaderId === undefined ? KafkaCode.UNKNOWN_TOPIC_OR_PARTITION : KafkaCode.LEADER_NOT_AVAILABLE;
      throw brokerError(`find the leader of ${partitionKey(target)}`, found?.errorCode || code);
    } catch (error) {
      this.forget(topic);
      throw error;
    }
  }

  forget(topic: string): void {
    this.known.delete(topic);
  }

  private lookUp(topic: string): Promise<ClusterMetadata> {
    if (this.next === undefined) {
      const topics: string[] = [];
      const response = new Promise((resolve) => setImmediate(resolve)).then(() => {
        this.next = undefined;
        return this.protocol.metadata([...new Set(topics)]);
      });
      this.next = { topics, response };
    }
    this.next.topics.push(topic);
    this.known.set(topic, this.next.response);
    return this.next.response;
  }
}

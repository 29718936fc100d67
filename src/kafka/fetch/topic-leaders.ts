import {
  brokerError,
  KafkaCode,
  partitionKey,
  type BrokerAddress,
  type ClusterMetadata,
  type KafkaTransport,
  type TopicPartition,
} from '../protocol/index.js';
import { leadersRequest, type ListedLeader } from './fetch.requests.js';
import { NO_EPOCH } from './log-mark.js';

export interface PartitionLeader extends BrokerAddress {
  readonly nodeId: number;
  /** As of the look-up. The leader's own may be higher. */
  readonly leaderEpoch: number;
  /** Changes when the topic is recreated. */
  readonly topicId: string;
}

interface LookUp extends ClusterMetadata {
  /** The witness's leaders, which count where their epoch is higher. */
  readonly witnessed?: ReadonlyMap<string, ListedLeader> | undefined;
}

const RECHECK_MS = 5000;

/**
 * Remembers where partitions are led, until a request fails there or another broker knows a newer leader. Concurrent
 * look-ups share one request.
 *
 * A leader that is cut off from the controller does not learn that it was replaced. Its fetches stay empty without an
 * error, and its metadata is as stale, so only another broker can tell.
 */
export class TopicLeaders {
  private readonly known = new Map<string, Promise<LookUp>>();
  private next: { readonly topics: string[]; readonly response: Promise<LookUp> } | undefined;
  private brokers: ClusterMetadata['brokers'] = new Map();
  /** The broker that last knew a newer leader. Look-ups ask it too, because their first source may be the stale one. */
  private witnessId: number | undefined;
  private recheckAtMs = performance.now() + RECHECK_MS;
  private rechecks = 0;

  constructor(private readonly transport: Pick<KafkaTransport, 'metadata' | 'send'>) {}

  /** @throws {KafkaRequestError} also if the partition does not exist or has no leader */
  async leaderOf(target: TopicPartition): Promise<PartitionLeader> {
    const { topic, partition } = target;
    try {
      const lookUp = await (this.known.get(topic) ?? this.lookUp(topic));
      const leader = leaderIn(lookUp, target);
      if (leader !== undefined) return leader;
      const found = lookUp.topics.get(topic);
      const code = found?.partitions[partition] ? KafkaCode.LEADER_NOT_AVAILABLE : KafkaCode.UNKNOWN_TOPIC_OR_PARTITION;
      throw brokerError(`find the leader of ${partitionKey(target)}`, found?.errorCode || code);
    } catch (error) {
      this.forget(topic);
      throw error;
    }
  }

  forget(topic: string): void {
    this.known.delete(topic);
  }

  /** Every few seconds, compares the known leaders with those of the next broker in turn. It does not wait for that. */
  recheckIfDue(): void {
    if (this.brokers.size < 2 || performance.now() < this.recheckAtMs) return;
    this.recheckAtMs = performance.now() + RECHECK_MS;
    this.rechecks += 1;
    // A broker that is down is reported by the requests that need it.
    this.recheck([...this.brokers.keys()].toSorted()[this.rechecks % this.brokers.size] as number).catch(
      () => undefined,
    );
  }

  private async recheck(nodeId: number): Promise<void> {
    const known = [...this.known];
    const listed = await this.listedBy(nodeId, [...this.known.keys()]);
    for (const [topic, response] of known) {
      const lookUp = await response;
      const isOutdated = lookUp.topics.get(topic)?.partitions.some(({ partition }) => {
        const { leaderEpoch = NO_EPOCH } = listed?.get(partitionKey({ topic, partition })) ?? {};
        return leaderEpoch > (leaderIn(lookUp, { topic, partition })?.leaderEpoch ?? Infinity);
      });
      if (isOutdated !== true) continue;
      this.witnessId = nodeId;
      this.forget(topic);
    }
  }

  private lookUp(topic: string): Promise<LookUp> {
    if (this.next === undefined) {
      const topics: string[] = [];
      const response = new Promise((resolve) => setImmediate(resolve)).then(() => {
        this.next = undefined;
        return this.request([...new Set(topics)]);
      });
      this.next = { topics, response };
    }
    this.next.topics.push(topic);
    this.known.set(topic, this.next.response);
    return this.next.response;
  }

  private async request(topics: readonly string[]): Promise<LookUp> {
    const metadata = await this.transport.metadata(topics);
    this.brokers = metadata.brokers;
    if (this.witnessId === undefined) return metadata;
    const witnessed = await this.listedBy(this.witnessId, topics).catch(() => undefined);
    if (witnessed === undefined) this.witnessId = undefined;
    return { ...metadata, witnessed };
  }

  /** @returns undefined if the broker has left the cluster */
  private async listedBy(nodeId: number, topics: readonly string[]): Promise<LookUp['witnessed']> {
    const to = this.brokers.get(nodeId);
    return to && (await this.transport.send(leadersRequest(topics), { to }));
  }
}

function leaderIn({ topics, brokers, witnessed }: LookUp, target: TopicPartition): PartitionLeader | undefined {
  const { topicId = '', partitions = [] } = topics.get(target.topic) ?? {};
  const { leaderId: nodeId, leaderEpoch = NO_EPOCH } = partitions[target.partition] ?? {};
  if (nodeId === undefined) return undefined;
  const other = witnessed?.get(partitionKey(target));
  if (other !== undefined && other.leaderEpoch > leaderEpoch) return { ...other, topicId };
  const address = brokers.get(nodeId);
  return address && { ...address, nodeId, leaderEpoch, topicId };
}

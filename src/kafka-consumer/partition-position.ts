import type { SafeObserver } from '../common/telemetry/index.js';
import type { Clock } from '../common/async/index.js';
import { GroupFencedError } from '../kafka/group/index.js';
import type { TopicPartition } from '../kafka/protocol/index.js';
import { ProblemCode } from './consumer-status.js';
import type { KafkaConsumerObserver } from './kafka-consumer.observer.js';
import type { SubscriptionSettings } from './kafka-consumer.settings.js';
import type { PartitionRun } from './partition-run.js';

/** A partition of one incarnation of a topic. */
export interface SourcePartition extends TopicPartition {
  readonly clusterId: string;
  readonly topicId: string;
}

export interface PositionDependencies {
  readonly subscription: Pick<SubscriptionSettings, 'id' | 'maxUncommitted'>;
  readonly observer: SafeObserver<KafkaConsumerObserver>;
  readonly clock: Clock;
}

/** With slow listeners, `maxUncommitted` alone would leave finished records uncommitted for long. */
const MAX_COMMIT_DELAY_MS = 1000;

/** Stored with each offset, because Kafka commits by topic name and a late commit can reach a recreated topic. */
function metadataOf({ clusterId, topicId }: SourcePartition): string {
  return `mmmq ${clusterId} ${topicId}`;
}

/** An offset that was mirrored from another cluster is not stale, although its topic id differs. */
export function isOfEarlierTopic(metadata: string | undefined, source: SourcePartition): boolean {
  return metadata?.startsWith(`mmmq ${source.clusterId} `) === true && metadata !== metadataOf(source);
}

/** The next offset to handle, and its commits. Every record before it is finished. */
export class PartitionPosition {
  private uncommittedCount = 0;
  private commitDueMs = 0;

  /** @param committed undefined if the group has no offset yet */
  constructor(
    public offset: number,
    private committed: number | undefined,
    private readonly source: SourcePartition,
    private readonly run: PartitionRun,
    private readonly deps: PositionDependencies,
  ) {}

  /** @returns whether the partition must commit before it continues */
  finish(nextOffset: number): boolean {
    this.offset = nextOffset;
    this.uncommittedCount += 1;
    return (
      this.uncommittedCount >= this.deps.subscription.maxUncommitted ||
      this.deps.clock.monotonicMs() >= this.commitDueMs
    );
  }

  /** @throws {RevokedError} if the partition is revoked before a commit succeeds */
  async commit(): Promise<void> {
    if (this.offset !== this.committed) await this.run.persist(ProblemCode.COMMIT_FAILED, () => this.send());
    this.uncommittedCount = 0;
    this.commitDueMs = this.deps.clock.monotonicMs() + MAX_COMMIT_DELAY_MS;
  }

  private async send(): Promise<void> {
    const { offset, source, deps } = this;
    const subscription = deps.subscription.id;
    try {
      await this.run.ownership.commit({
        topic: source.topic,
        partition: source.partition,
        offset,
        metadata: metadataOf(source),
      });
    } catch (error) {
      deps.observer.emit('committed', {
        subscription,
        result: error instanceof GroupFencedError ? 'fenced' : 'failed',
      });
      throw error;
    }
    this.committed = offset;
    deps.observer.emit('committed', { subscription, result: 'stored' });
  }
}

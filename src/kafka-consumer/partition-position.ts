import type { SafeObserver } from '../common/telemetry/index.js';
import type { Clock } from '../common/async/index.js';
import { NO_EPOCH, type LogMark } from '../kafka/fetch/index.js';
import { GroupFencedError, type CommittedOffset } from '../kafka/group/index.js';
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

/**
 * Stored with each offset. It names the topic's id, because Kafka commits by topic name and a late commit can reach a
 * recreated topic. The prefix is not `mmmq`, because earlier versions take any addition to that for a recreated topic.
 */
function metadataOf({ clusterId, topicId }: SourcePartition, mark: LogMark | undefined): string {
  const record = mark?.checksum === undefined ? '' : ` ${mark.checksum} ${mark.timestampMs}`;
  return `mmmq/2 ${clusterId} ${topicId}${record}`;
}

/** The topic id and the rest of the metadata, if a consumer of this cluster has written it. */
function ownFieldsOf(metadata: string | undefined, { clusterId }: SourcePartition): string[] | undefined {
  const prefix = [`mmmq ${clusterId} `, `mmmq/2 ${clusterId} `].find((each) => metadata?.startsWith(each));
  return prefix === undefined ? undefined : metadata?.slice(prefix.length).split(' ');
}

/** An offset that was mirrored from another cluster is not stale, although its topic id differs. */
export function isOfEarlierTopic(metadata: string | undefined, source: SourcePartition): boolean {
  return (ownFieldsOf(metadata, source)?.[0] ?? source.topicId) !== source.topicId;
}

/** Undefined for the commit of an operator, another client, another cluster or an earlier version. */
function markOf(
  { offset, leaderEpoch = NO_EPOCH, metadata }: CommittedOffset,
  source: SourcePartition,
): LogMark | undefined {
  const [topicId, checksum, timestampMs] = ownFieldsOf(metadata, source) ?? [];
  if (topicId !== source.topicId) return undefined;
  if (checksum !== undefined)
    return { offset, leaderEpoch, checksum: Number(checksum), timestampMs: Number(timestampMs) };
  return leaderEpoch === NO_EPOCH ? undefined : { offset, leaderEpoch };
}

/** The next offset to handle, and its commits. Every record before it is finished. */
export class PartitionPosition {
  /** What the log held before `offset`, if that is known. */
  mark: LogMark | undefined;
  private uncommittedCount = 0;
  private commitDueMs = 0;

  private committed: string | undefined;

  /** @param stored undefined if the group has no offset yet */
  constructor(
    public offset: number,
    stored: CommittedOffset | undefined,
    private readonly source: SourcePartition,
    private readonly run: PartitionRun,
    private readonly deps: PositionDependencies,
  ) {
    this.mark = stored && markOf(stored, source);
    this.committed = stored && this.state;
  }

  /** A mark that is learned later is committed too, or an idle partition would never have one. */
  private get state(): string {
    return `${this.offset} ${this.mark !== undefined}`;
  }

  moveTo(offset: number, mark?: LogMark): void {
    [this.offset, this.mark] = [offset, mark];
  }

  /** @returns whether the partition must commit before it continues */
  finish(mark: LogMark): boolean {
    this.moveTo(mark.offset, mark);
    this.uncommittedCount += 1;
    return (
      this.uncommittedCount >= this.deps.subscription.maxUncommitted ||
      this.deps.clock.monotonicMs() >= this.commitDueMs
    );
  }

  /** @throws {RevokedError} if the partition is revoked before a commit succeeds */
  async commit(): Promise<void> {
    if (this.state !== this.committed) await this.run.persist(ProblemCode.COMMIT_FAILED, () => this.send());
    this.uncommittedCount = 0;
    this.commitDueMs = this.deps.clock.monotonicMs() + MAX_COMMIT_DELAY_MS;
  }

  private async send(): Promise<void> {
    const { offset, mark, state, source, deps } = this;
    const subscription = deps.subscription.id;
    try {
      await this.run.ownership.commit({
        topic: source.topic,
        partition: source.partition,
        offset,
        leaderEpoch: mark?.leaderEpoch,
        metadata: metadataOf(source, mark),
      });
    } catch (error) {
      deps.observer.emit('committed', {
        subscription,
        result: error instanceof GroupFencedError ? 'fenced' : 'failed',
      });
      throw error;
    }
    this.committed = state;
    deps.observer.emit('committed', { subscription, result: 'stored' });
  }
}

import {
  brokerError,
  KafkaCode,
  partitionKey,
  type BrokerAddress,
  type KafkaRequest,
  type KafkaRequestError,
  type KafkaTransport,
  type SendOptions,
  type TopicPartition,
} from '../protocol/index.js';
import {
  describeGroupRequest,
  findCoordinatorRequest,
  offsetFetchRequest,
  type Coded,
  type CommittedOffset,
  type GroupDescription,
} from './group.requests.js';

const MOVED: ReadonlySet<number> = new Set([KafkaCode.NOT_COORDINATOR, KafkaCode.COORDINATOR_NOT_AVAILABLE]);

/**
 * The requests about one group that need no membership. Each is one attempt and throws {@link KafkaRequestError}. After
 * a failure, the next one looks the coordinator up again.
 */
export class GroupCoordinator {
  private address: Promise<BrokerAddress> | undefined;

  constructor(
    private readonly transport: KafkaTransport,
    readonly groupId: string,
  ) {}

  /** Returns the offsets of the given partitions, or of all. A partition without an offset is left out. */
  async committed(partitions?: readonly TopicPartition[]): Promise<readonly CommittedOffset[]> {
    const { errorCode, offsets } = await this.send(offsetFetchRequest(this.groupId, partitions));
    this.check('read the offsets', errorCode);
    for (const one of offsets) this.check(`read the offset of ${partitionKey(one)}`, one.errorCode);
    return offsets
      .filter(({ offset }) => offset >= 0)
      .map(({ topic, partition, offset, metadata, leaderEpoch = -1 }) => ({
        topic,
        partition,
        offset,
        metadata,
        ...(leaderEpoch >= 0 && { leaderEpoch }),
      }));
  }

  async describe(): Promise<GroupDescription> {
    const { errorCode, ...description } = await this.send(describeGroupRequest(this.groupId));
    this.check('list the members', errorCode);
    return description;
  }

  /** Sends a request to the coordinator. Error codes in the response are left to the caller. */
  async send<T extends Coded | readonly Coded[]>(request: KafkaRequest<T>, options?: SendOptions): Promise<T> {
    const address = (this.address ??= this.find());
    let isCurrent = false;
    try {
      const response = await this.transport.send(request, { ...options, to: await address });
      isCurrent = !([response].flat() as Coded[]).some(({ errorCode }) => MOVED.has(errorCode));
      return response;
    } finally {
      if (!isCurrent && this.address === address) this.address = undefined;
    }
  }

  errorOf(action: string, errorCode: number): KafkaRequestError {
    return brokerError(`${action} of group ${this.groupId}`, errorCode);
  }

  protected check(action: string, errorCode: number): void {
    if (errorCode !== KafkaCode.NONE) throw this.errorOf(action, errorCode);
  }

  private async find(): Promise<BrokerAddress> {
    const { errorCode, host, port } = await this.transport.send(findCoordinatorRequest(this.groupId));
    this.check('find the coordinator', errorCode);
    return { host, port };
  }
}

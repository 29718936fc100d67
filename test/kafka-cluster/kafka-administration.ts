import {
  Admin,
  alterPartitionReassignmentsV0,
  ClientQuotaMatchTypes,
  ConfigResourceTypes,
  IncrementalAlterConfigOperationTypes,
  type AdminOptions,
  type ClientQuotaEntityTypeValue,
  type ClientQuotaKeyValue,
  type ClusterPartitionMetadata,
  type Connection,
} from '@platformatic/kafka';
import { eventually } from './eventually.js';

const PROPAGATION_LIMIT_MS = 30_000;
const REASSIGN_TIMEOUT_MS = 10_000;
/** The protocol's timestamp value for the end of a partition. */
const LATEST = -1n;

/** Connection options for `@platformatic/kafka` clients. */
export type ClientOptions = Pick<AdminOptions, 'bootstrapBrokers' | 'sasl' | 'tls'>;

export interface NewTopic {
  readonly name: string;
  /** Default: 1. */
  readonly partitions?: number;
  /** Default: the number of nodes. */
  readonly replicationFactor?: number;
  /** Replaces both options above: the node ids of each partition, preferred leader first. */
  readonly assignments?: readonly (readonly number[])[];
  readonly config?: Readonly<Record<string, string>>;
}

/** Cluster administration over the Kafka protocol. */
export abstract class KafkaAdministration {
  /** Returns the administrator's connection options for one node, or for any running node. */
  protected abstract administrator(nodeId?: number): ClientOptions;
  /** The nodes that are running and not paused. */
  abstract get runningNodeIds(): number[];

  /** Creates a topic, and waits until every running node knows the leader of each partition, and each is served. */
  async createTopic({ name, partitions = 1, replicationFactor, assignments, config = {} }: NewTopic): Promise<void> {
    const replicas = replicationFactor ?? -1;
    await this.administer((admin) =>
      admin.createTopics({
        topics: [name],
        ...(assignments === undefined
          ? { partitions, replicas }
          : {
              partitions: -1,
              replicas: -1,
              assignments: assignments.map((brokers, partition) => ({ partition, brokers: [...brokers] })),
            }),
        configs: Object.entries(config).map(([key, value]) => ({ name: key, value })),
      }),
    );
    const partitionCount = assignments?.length ?? partitions;
    for (const nodeId of this.runningNodeIds) {
      await eventually(
        `node ${nodeId} knows the leaders of ${name}`,
        async () => {
          const known = await this.partitionsOf(name, nodeId);
          return known.length === partitionCount && known.every(({ leader }) => leader > 0);
        },
        PROPAGATION_LIMIT_MS,
      );
    }
    // A node names itself as the leader before it has created the log, and rejects requests until then.
    const isServed = async (): Promise<boolean> =>
      (await this.endOffsetsOf(name, partitionCount, this.runningNodeIds[0])).length === partitionCount;
    await eventually(`the leaders serve ${name}`, isServed, PROPAGATION_LIMIT_MS);
  }

  /** Deletes a topic, and waits until no running node knows it. */
  async deleteTopic(name: string): Promise<void> {
    await this.administer((admin) => admin.deleteTopics({ topics: [name] }));
    for (const nodeId of this.runningNodeIds) {
      const isGone = () => this.administer(async (admin) => !(await admin.listTopics()).includes(name), nodeId);
      await eventually(`node ${nodeId} no longer lists ${name}`, isGone, PROPAGATION_LIMIT_MS);
    }
  }

  /** Sets topic configuration entries. Null resets an entry to its default. */
  async alterTopicConfig(name: string, config: Readonly<Record<string, string | null>>): Promise<void> {
    const configs = Object.entries(config).map(([key, value]) =>
      value === null
        ? { name: key, configOperation: IncrementalAlterConfigOperationTypes.DELETE }
        : { name: key, configOperation: IncrementalAlterConfigOperationTypes.SET, value },
    );
    await this.administer((admin) =>
      admin.incrementalAlterConfigs({
        resources: [{ resourceType: ConfigResourceTypes.TOPIC, resourceName: name, configs }],
      }),
    );
  }

  /**
   * Returns a topic's partitions as one node reports them: leader, replicas and in-sync replicas.
   * @param nodeId default: any node
   */
  async partitionsOf(topic: string, nodeId?: number): Promise<ClusterPartitionMetadata[]> {
    const metadata = await this.administer((admin) => admin.metadata({ topics: [topic], forceUpdate: true }), nodeId);
    return metadata.topics.get(topic)?.partitions ?? [];
  }

  /**
   * Returns the leader's node id, or -1 if there is none. A dead leader is reported until its session expires (3 s).
   */
  async leaderOf(topic: string, partition: number): Promise<number> {
    return (await this.partitionsOf(topic))[partition]?.leader ?? -1;
  }

  /** Counts the records of a topic, assuming none were deleted. */
  async countRecords(name: string): Promise<number> {
    const ends = await this.endOffsetsOf(name, (await this.partitionsOf(name)).length);
    return ends.reduce((sum, offset) => sum + offset, 0);
  }

  /**
   * Reassigns a partition to the same number of replicas, preferred leader first, and waits for completion. A leader
   * that is not among them is replaced but keeps running.
   */
  async reassign(topic: string, partition: number, replicas: readonly number[]): Promise<void> {
    const partitions = [{ partitionIndex: partition, replicas: [...replicas] }];
    await this.administerConnection((connection) =>
      alterPartitionReassignmentsV0.api.async(connection, REASSIGN_TIMEOUT_MS, false, [{ name: topic, partitions }]),
    );
    const isMoved = async (nodeId: number): Promise<boolean> => {
      const known = (await this.partitionsOf(topic, nodeId))[partition];
      return (
        known !== undefined &&
        known.replicas.toSorted().join() === replicas.toSorted().join() &&
        replicas.includes(known.leader)
      );
    };
    for (const nodeId of this.runningNodeIds)
      await eventually(
        `node ${nodeId} reports ${topic}-${partition} on ${replicas.join(', ')}`,
        () => isMoved(nodeId),
        PROPAGATION_LIMIT_MS,
      );
  }

  /**
   * Sets a quota for a client id or user, and waits until every running node reports it.
   * @param value null removes the quota
   */
  async setQuota(
    entityType: ClientQuotaEntityTypeValue,
    entityName: string,
    key: ClientQuotaKeyValue,
    value: number | null,
  ): Promise<void> {
    const op = value === null ? ({ key, remove: true } as const) : ({ key, value, remove: false } as const);
    await this.administer((admin) =>
      admin.alterClientQuotas({ entries: [{ entities: [{ entityType, entityName }], ops: [op] }] }),
    );
    const components = [{ entityType, matchType: ClientQuotaMatchTypes.EXACT, match: entityName }];
    for (const nodeId of this.runningNodeIds) {
      const isApplied = async (): Promise<boolean> => {
        const [entry] = await this.administer((admin) => admin.describeClientQuotas({ components }), nodeId);
        return (entry?.values.find((each) => each.key === key)?.value ?? null) === value;
      };
      await eventually(`node ${nodeId} reports ${key}=${value} for ${entityName}`, isApplied, PROPAGATION_LIMIT_MS);
    }
  }

  /** Waits until every running node lists all running nodes, and all their replicas are in sync. */
  protected async waitUntilInSync(limitMs: number): Promise<void> {
    const nodeIds = this.runningNodeIds;
    for (const nodeId of nodeIds) {
      const isInSync = async (): Promise<boolean> =>
        await this.administer(async (admin) => {
          const { brokers } = await admin.metadata({ topics: [], forceUpdate: true });
          if (!nodeIds.every((id) => brokers.has(id))) return false;
          // The library returns no metadata for internal topics.
          const topics = await admin.listTopics();
          if (topics.length === 0) return true;
          const metadata = await admin.metadata({ topics, forceUpdate: true });
          return [...metadata.topics.values()].every(({ partitions }) =>
            partitions.every(
              ({ leader, replicas, isr }) =>
                leader > 0 && replicas.every((id) => isr.includes(id) || !nodeIds.includes(id)),
            ),
          );
        }, nodeId);
      await eventually(
        `node ${nodeId} reports nodes ${nodeIds.join(', ')} and all replicas in sync`,
        isInSync,
        limitMs,
      );
    }
  }

  /**
   * Runs any other operation with an admin client.
   * @param nodeId the bootstrap node; default: any
   */
  async administer<Result>(work: (admin: Admin) => Promise<Result>, nodeId?: number): Promise<Result> {
    const admin = new Admin({
      clientId: 'kafka-cluster',
      ...this.administrator(nodeId),
      retries: nodeId === undefined ? 5 : 0,
      retryDelay: 300,
      connectTimeout: 5_000,
    });
    try {
      return await work(admin);
    } finally {
      await admin.close();
    }
  }

  /** Provides a raw node connection, for requests that Admin has no method for. */
  async administerConnection<Result>(work: (connection: Connection) => Promise<Result>): Promise<Result> {
    return await this.administer(async (admin) => {
      const [connection] = (await admin.connectToBrokers()).values();
      if (connection === undefined) throw new Error('no node responds');
      return await work(connection);
    });
  }

  private async endOffsetsOf(name: string, partitionCount: number, nodeId?: number): Promise<number[]> {
    const partitions = Array.from({ length: partitionCount }, (_, partitionIndex) => ({
      partitionIndex,
      timestamp: LATEST,
    }));
    const [topic] = await this.administer((admin) => admin.listOffsets({ topics: [{ name, partitions }] }), nodeId);
    return (topic?.partitions ?? []).map(({ offset }) => Number(offset));
  }
}

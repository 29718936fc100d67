/*
 * The Kafka client port: single requests, each attempted once. The producer implements retries, batching, sequences and
 * deadlines. Nothing else in src/kafka depends on the protocol library.
 */

/** Connections to one cluster under one identity. A failed request rejects with {@link KafkaRequestError}. */
export interface KafkaProtocol {
  /**
   * Queries any reachable broker. A missing or unauthorized topic is returned with its error code. Never creates a
   * topic.
   */
  metadata(topics: readonly string[]): Promise<ClusterMetadata>;
  /** Returns the effective configuration of a topic. */
  topicConfig(topic: string): Promise<TopicConfig>;
  /** Obtains a new producer id. Its sequences start at 0 for every partition. */
  openSession(): Promise<ProducerSession>;
  /**
   * Sends one batch to one partition with `acks=all`. The leader deduplicates a resend of the same bytes. Resolves with
   * any response, including an error code, and rejects only if there was no response.
   */
  produce(request: ProduceRequest): Promise<ProduceAnswer>;
  /** Closes the connections and fails in-flight requests. Idempotent. */
  close(): Promise<void>;
}

export type SaslCredentials = PasswordCredentials | BearerCredentials;

export interface PasswordCredentials {
  readonly mechanism: 'PLAIN' | 'SCRAM-SHA-256' | 'SCRAM-SHA-512';
  readonly username: string;
  readonly password: string;
}

export interface BearerCredentials {
  readonly mechanism: 'OAUTHBEARER';
  /** Called for each new connection. Rejects with {@link KafkaRequestError}. */
  readonly token: () => Promise<string>;
  readonly extensions: Readonly<Record<string, string>>;
  readonly password?: undefined;
}

export interface ClusterMetadata {
  readonly clusterId: string;
  readonly brokers: ReadonlyMap<number, BrokerAddress>;
  readonly topics: ReadonlyMap<string, TopicMetadata>;
}

export interface BrokerAddress {
  readonly host: string;
  readonly port: number;
}

export interface TopicMetadata {
  readonly topic: string;
  /** Kafka error code: 0 for none, 3 for an unknown topic, 29 for a missing Describe permission. */
  readonly errorCode: number;
  /** Changes when the topic is recreated. Empty on error. */
  readonly topicId: string;
  /** Sorted by partition number, from 0. */
  readonly partitions: readonly PartitionMetadata[];
}

export interface PartitionMetadata {
  readonly partition: number;
  /** -1 if there is currently no leader. */
  readonly leaderId: number;
  readonly leaderEpoch: number;
  readonly replicas: readonly number[];
  readonly inSync: readonly number[];
}

export interface TopicConfig {
  readonly cleanupPolicy: string;
  /** -1 for unlimited. */
  readonly retentionMs: number;
  /** -1 for unlimited. */
  readonly retentionBytes: number;
  readonly maxMessageBytes: number;
  readonly minInSyncReplicas: number;
  readonly isUncleanLeaderElectionEnabled: boolean;
}

export interface ProducerSession {
  readonly producerId: bigint;
  readonly producerEpoch: number;
}

export interface KafkaRecord {
  readonly key: string | null;
  readonly value: Buffer;
  /** Names may repeat. */
  readonly headers: readonly (readonly [name: string, value: string])[];
  /** Epoch milliseconds. */
  readonly timestampMs: number;
}

/** A record with any bytes, as other clients may write it. A null value is a tombstone. */
export interface RawKafkaRecord {
  readonly key: string | Buffer | null;
  readonly value: Buffer | null;
  readonly headers: readonly (readonly [name: string, value: string | Buffer | null])[];
  readonly timestampMs: number;
}

export interface ProduceRequest {
  /** A broker id from the latest metadata. */
  readonly leaderId: number;
  readonly topic: string;
  readonly partition: number;
  /** Output of `encodeBatch`. */
  readonly batch: Buffer;
  /** Maximum time the leader waits for followers. */
  readonly replicaTimeoutMs: number;
  /** Maximum wait for the response. The connection is then closed, which discards a late response. */
  readonly requestTimeoutMs: number;
}

/** The leader's response. `topic` and `partition` come from the response, not the request. */
export interface ProduceAnswer {
  readonly topic: string;
  readonly partition: number;
  /** Kafka error code. 0 means the whole batch was appended, starting at `baseOffset`. */
  readonly errorCode: number;
  readonly errorMessage: string | undefined;
  readonly baseOffset: bigint;
  /** How long the broker throttles this client. */
  readonly throttleTimeMs: number;
}

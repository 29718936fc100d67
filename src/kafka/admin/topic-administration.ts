import {
  brokerError,
  KafkaCode,
  partitionKey,
  readPartitions,
  writePartitions,
  type BrokerAddress,
  type KafkaTransport,
  type TopicPartition,
} from '../protocol/index.js';

// Each function is one attempt and throws KafkaRequestError. Every response starts with a throttle time.

export interface NewTopic {
  readonly topic: string;
  readonly partitions: number;
  /** -1 for the broker's default. */
  readonly replicationFactor: number;
  readonly configs: Readonly<Record<string, string>>;
}

/** How long a broker may wait for the controller or the replicas. */
const HOLD_MS = 10_000;

/**
 * The topic may have no leader yet when this resolves.
 * @returns false if the topic already exists
 */
export async function createTopic(transport: KafkaTransport, wanted: NewTopic): Promise<boolean> {
  const { topic, partitions, replicationFactor, configs } = wanted;
  const [result] = await transport.send(
    {
      name: 'CreateTopics',
      key: 19,
      version: 4,
      write: (body) => {
        // One topic, without a manual assignment.
        body.int32(1).string(topic).int32(partitions).int16(replicationFactor).int32(0);
        body.array(Object.entries(configs), ([name, value]) => body.string(name).string(value));
        // The last byte is "validate only".
        return body.int32(HOLD_MS).int8(0);
      },
      read: (body) => body.skip(4).array(() => ({ topic: body.string(), code: body.int16(), detail: body.string() })),
    },
    { holdMs: HOLD_MS },
  );
  if (result?.code === KafkaCode.NONE || result?.code === KafkaCode.TOPIC_ALREADY_EXISTS)
    return result.code === KafkaCode.NONE;
  throw brokerError(`create topic ${topic}`, result?.code ?? KafkaCode.REQUEST_TIMED_OUT, result?.detail);
}

/** Succeeds if the topic does not exist. */
export async function deleteTopic(transport: KafkaTransport, topic: string): Promise<void> {
  const [result] = await transport.send(
    {
      name: 'DeleteTopics',
      key: 20,
      version: 3,
      write: (body) => body.int32(1).string(topic).int32(HOLD_MS),
      read: (body) => body.skip(4).array(() => ({ topic: body.string(), code: body.int16() })),
    },
    { holdMs: HOLD_MS },
  );
  if (result?.code !== KafkaCode.NONE && result?.code !== KafkaCode.UNKNOWN_TOPIC_OR_PARTITION)
    throw brokerError(`delete topic ${topic}`, result?.code ?? KafkaCode.REQUEST_TIMED_OUT);
}

/**
 * Deletes the records below an offset.
 * @returns the partition's first offset afterwards
 */
export async function deleteRecords(
  transport: KafkaTransport,
  leader: BrokerAddress,
  target: TopicPartition,
  offset: number,
): Promise<number> {
  const [result] = await transport.send(
    {
      name: 'DeleteRecords',
      key: 21,
      version: 1,
      write: (body) => writePartitions(body, [target], () => body.int64(offset)).int32(HOLD_MS),
      read: (body) => readPartitions(body.skip(4), () => ({ firstOffset: body.int64(), code: body.int16() })),
    },
    { to: leader, holdMs: HOLD_MS },
  );
  if (result?.code === KafkaCode.NONE) return result.firstOffset;
  throw brokerError(`delete records of ${partitionKey(target)}`, result?.code ?? KafkaCode.REQUEST_TIMED_OUT);
}

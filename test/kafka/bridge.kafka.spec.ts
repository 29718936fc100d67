import { afterAll, afterEach, beforeAll, describe, expect, it } from '@jest/globals';
import { KafkaCluster, readWithJava, type JavaRecord } from '../kafka-cluster/index.js';
import { brokerProcesses, type BrokerProcess } from '../support/broker-process.js';
import { temporaryDirectories } from '../support/temporary-directory.js';
import { until } from '../support/until.js';

const DAY_MS = 86_400_000;

const { start, spawn } = brokerProcesses();
const newDirectory = temporaryDirectories();
let cluster: KafkaCluster;
let topic: string;
let topicCount = 0;

beforeAll(async () => {
  cluster = await KafkaCluster.start({ nodes: 1 });
});
afterAll(async () => {
  await cluster.close();
});
afterEach(async () => {
  await cluster.deleteTopic(topic);
});

async function newTopic(partitions = 4): Promise<void> {
  topic = `orders.${(topicCount += 1)}`;
  await cluster.createTopic({
    name: topic,
    partitions,
    config: { 'retention.ms': String(7 * DAY_MS), 'unclean.leader.election.enable': 'false' },
  });
}

/** Builds a settings file. JSON is valid YAML. */
function config({
  dispatcher = {},
  destination = {},
  kafka = {},
}: { readonly dispatcher?: object; readonly destination?: object; readonly kafka?: object } = {}): string {
  return JSON.stringify({
    mmmq: {
      kafka: {
        activation: 'QUALIFICATION_ONLY',
        'cluster-id': cluster.clusterId,
        'bootstrap-servers': cluster.bootstrapServers,
        'security-profile': 'local-plaintext-v1',
        producer: { 'delivery-timeout-ms': 3000, 'request-timeout-ms': 2000, 'max-block-ms': 1000 },
        'connect-timeout-ms': 1000,
        attestation: { 'interval-ms': 200, 'success-threshold': 1 },
        destinations: [
          {
            'logical-destination-id': 'orders',
            'binding-revision': 'r1',
            topic,
            partitions: 4,
            'minimum-replication-factor': 1,
            'minimum-in-sync-replicas': 1,
            'maximum-envelope-bytes': 100_000,
            ...destination,
          },
        ],
        ...kafka,
      },
      dispatchers: [
        {
          name: 'to-kafka',
          target: 'kafka:orders',
          patterns: ['order.**'],
          backoff: { 'initial-ms': 50, 'max-ms': 500 },
          ...dispatcher,
        },
      ],
    },
  });
}

async function publish(broker: BrokerProcess, from: number, count: number, more: object = {}): Promise<void> {
  for (let number = from; number < from + count; number += 1) {
    const response = await broker.publish({
      topic: 'order.created',
      content: { number },
      key: `customer-${number % 7}`,
      ...more,
    });
    expect(response.status).toBe(200);
    await response.arrayBuffer();
  }
}

const numberOf = ({ value }: JavaRecord): number => (JSON.parse(String(value)) as { number: number }).number;
const numbers = (records: readonly JavaRecord[]): number[] =>
  [...new Set(records.map(numberOf))].sort((one, other) => one - other);
const upTo = (count: number): number[] => Array.from({ length: count }, (_, number) => number);

/** Waits for `count` distinct records and returns all records. */
async function arrived(count: number): Promise<readonly JavaRecord[]> {
  let records: readonly JavaRecord[] = [];
  await until(async () => {
    records = await readWithJava(cluster, topic);
    return numbers(records).length >= count;
  });
  return records;
}

/** Expects each key to be in one partition, with first occurrences in publish order. */
function expectOrder(records: readonly JavaRecord[]): void {
  for (const key of new Set(records.map((record) => String(record.key)))) {
    const own = records.filter((record) => String(record.key) === key);
    expect(new Set(own.map(({ partition }) => partition)).size).toBe(1);
    const firsts = [...new Set(own.map(numberOf))];
    expect(firsts).toEqual([...firsts].sort((one, other) => one - other));
  }
}

describe('a dispatcher with a Kafka target', () => {
  it.each([
    ['alone', {}],
    ['in batches', { batch: { 'max-messages': 20 } }],
  ])('delivers every message once and in per-key order, %s', async (_how, dispatcher) => {
    await newTopic();
    const broker = await start({ cwd: await newDirectory(), config: config({ dispatcher }) });
    await publish(broker, 0, 60, { headers: { region: 'eu' } });
    const records = await arrived(60);
    expect(records).toHaveLength(60);
    expect(numbers(records)).toEqual(upTo(60));
    expectOrder(records);
    const first = records.find((record) => numberOf(record) === 0);
    expect(String(first?.value)).toBe('{"number":0}');
    expect(first?.headers.map(([name, value]) => [name, String(value)])).toEqual([
      ['mmmq-topic', 'order.created'],
      ['mmmq-offset', '0'],
      ['mmmq-timestamp', expect.stringMatching(/^\d{13}$/)],
      ['region', 'eu'],
    ]);
    expect(await broker.end()).toMatchObject({ code: 0 });
  });

  it.each([{}, { batch: { 'max-messages': 20 } }])(
    'loses nothing and keeps the order while Kafka and the broker are killed [K123]',
    async (dispatcher) => {
      await newTopic();
      const cwd = await newDirectory();
      const first = await start({ cwd, config: config({ dispatcher }) });
      await publish(first, 0, 20);
      await arrived(10);
      await cluster.kill(1);
      await publish(first, 20, 20);
      await first.end('SIGKILL');
      const second = await start({ cwd, config: config({ dispatcher }) });
      await publish(second, 40, 10);
      await cluster.restart(1);
      const records = await arrived(50);
      expect(numbers(records)).toEqual(upTo(50));
      expectOrder(records);
    },
  );

  it('dead-letters a message that Kafka can never accept, and continues [K137]', async () => {
    await newTopic();
    const broker = await start({
      cwd: await newDirectory(),
      config: config({ destination: { 'maximum-envelope-bytes': 10_000 } }),
    });
    await publish(broker, 0, 1);
    await publish(broker, 1, 1, { content: { number: 1, text: 'x'.repeat(20_000) } });
    await publish(broker, 2, 1);
    expect(numbers(await arrived(2))).toEqual([0, 2]);
    expect(broker.errors + broker.output).toMatch(/NACK with retry: false; dead letter at dlq\.to-kafka, offset 0/);
  });

  it.each([
    [
      'the topic does not match its destination',
      { destination: { partitions: 5 } },
      /orders \(r1\), topic orders\.\d+: PARTITIONS: expected 5, observed 4/,
    ],
    [
      'the destination does not exist',
      { dispatcher: { target: 'kafka:payments' } },
      /dispatcher "to-kafka" delivers to kafka:payments, which its client does not reach/,
    ],
    [
      'an option is invalid',
      { destination: { topic: 'a b' } },
      /mmmq\.kafka: the option destinations\[0\]\.topic of Kafka "a b": must be/,
    ],
  ])('fails to start if %s', async (_what, wrong, message) => {
    await newTopic();
    // If its first check times out, the broker starts and waits for Kafka.
    const kafka = { producer: { 'max-block-ms': 30_000 }, 'connect-timeout-ms': 30_000 };
    const broker = await spawn({ cwd: await newDirectory(), config: config({ ...wrong, kafka }) });
    expect(await broker.ended()).toMatchObject({ code: 1 });
    expect(broker.errors + broker.output).toMatch(message);
  });
});

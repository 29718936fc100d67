import { afterAll, beforeAll, beforeEach, describe, expect, it } from '@jest/globals';
import { Admin, Producer, type GenericError } from '@platformatic/kafka';
import type { KafkaOptions } from '../../src/kafka/settings/index.js';
import { KafkaCluster, type ClientCertificateOptions } from '../kafka-cluster/index.js';
import { outboxes } from '../support/outbox-fixture.js';
import { destinationOf, kafkaPaths, type KafkaPath } from './support/kafka-path.js';

const PERMISSIONS = ['DESCRIBE', 'DESCRIBE_CONFIGS', 'WRITE'] as const;

const openPath = kafkaPaths();
const newOutbox = outboxes();
let cluster: KafkaCluster;
let number = 0;
let user: string;
let topic: string;
let env: { KAFKA_USER: string; KAFKA_PASSWORD: string; KAFKA_CA: string };

beforeAll(async () => {
  cluster = await KafkaCluster.start({ security: 'sasl-ssl' });
});
afterAll(async () => {
  await cluster.close();
});
beforeEach(async () => {
  number += 1;
  user = `user-${number}`;
  topic = `topic-${number}`;
  env = { KAFKA_USER: user, KAFKA_PASSWORD: 'right', KAFKA_CA: cluster.security.authority.certificate };
  await cluster.createTopic({ name: topic });
  await cluster.users.setPassword(user, 'right');
});

async function open(intervalMs = 3_600_000): Promise<KafkaPath> {
  const kafka: KafkaOptions = {
    clusterId: cluster.clusterId,
    bootstrapServers: cluster.bootstrapServers,
    securityProfile: 'kafka-sasl-ssl-scram-sha-512-v1',
    credentials: { username: 'env:KAFKA_USER', password: 'env:KAFKA_PASSWORD', ca: 'env:KAFKA_CA' },
    producer: { maxBlockMs: 15_000, deliveryTimeoutMs: 15_000, requestTimeoutMs: 10_000 },
    connectTimeoutMs: 15_000,
    // By default no periodic check runs, so only the records encounter a fault.
    attestation: { intervalMs, successThreshold: 1 },
    destinations: [destinationOf(topic)],
  };
  return openPath({ cluster, outbox: await newOutbox(), kafka, deps: { env } });
}

const startupError = (opening: Promise<unknown>): Promise<string> =>
  opening.then(
    () => 'startup did not fail',
    (error: unknown) => (error as Error).message,
  );

const isDenied = (asking: Promise<unknown>): Promise<boolean> =>
  asking.then(
    () => false,
    (error: GenericError) => error.findBy('apiId', 'TOPIC_AUTHORIZATION_FAILED') !== null,
  );

/** Expects an event to be neither stored nor recorded until the fault is fixed. */
async function expectBlockedUntilFixed(path: KafkaPath, summary: string, fix: () => Promise<unknown>): Promise<void> {
  await path.append({ eventId: 'meanwhile' });
  await path.waitForOutcome(summary, ['meanwhile']);
  expect(await path.stateOf('meanwhile')).not.toBe('DELIVERY_RECORDED');
  expect(await cluster.countRecords(topic)).toBe(1);
  await fix();
  await path.delivered();
  expect(path.outcomesOf('meanwhile').at(-1)).toBe('ACKNOWLEDGED');
  expect(await cluster.countRecords(topic)).toBe(2);
  expect(await path.disagreements()).toEqual([]);
}

describe('publisher, topic and database agree', () => {
  it.each<[string, () => Promise<ClientCertificateOptions>]>([
    ['is expired [K22]', () => Promise.resolve({ validDays: [-2, -1] })],
    ['is not valid yet [K23]', () => Promise.resolve({ validDays: [1, 2] })],
    ['is for another host [K24]', () => Promise.resolve({ hosts: ['elsewhere.example'] })],
    ['is from another CA [K25]', async () => ({ authority: await cluster.security.createAuthority() })],
  ])('when the broker certificate %s: sends and startup fail until it is replaced', async (_what, bad) => {
    await cluster.users.allow(user, PERMISSIONS, { topic });
    const path = await open();
    await path.deliver({ eventId: 'before' });
    await cluster.replaceCertificate(1, await bad());
    await expectBlockedUntilFixed(path, 'REJECTED TLS_FAILED', async () => {
      expect(await startupError(open())).toContain('TLS');
      await cluster.replaceCertificate(1, {});
    });
  });

  it('when the password has changed: sends and startup fail until the new one is set [K26]', async () => {
    await cluster.users.allow(user, PERMISSIONS, { topic });
    const path = await open();
    await path.deliver({ eventId: 'before' });
    await cluster.users.setPassword(user, 'another');
    await cluster.stop(1);
    await cluster.restart(1);
    await expectBlockedUntilFixed(path, 'REJECTED AUTHENTICATION_FAILED', async () => {
      expect(await startupError(open())).toContain('AUTHENTICATION');
      env.KAFKA_PASSWORD = 'another';
    });
  });

  it('when Write is revoked: nothing is sent until it is granted again [K27]', async () => {
    await cluster.users.allow(user, PERMISSIONS, { topic });
    // A check cannot see the Write permission. Its interval only shortens the wait after a denial.
    const path = await open(2000);
    await path.deliver({ eventId: 'before' });
    await cluster.users.revoke(user, ['WRITE'], { topic });
    await expectBlockedUntilFixed(path, 'REJECTED UNAUTHORIZED', () => cluster.users.allow(user, ['WRITE'], { topic }));
  });
});

describe("the producer's ACLs", () => {
  it('fail startup if Describe is missing [K41]', async () => {
    expect(await startupError(open())).toContain('AUTHORIZATION');
    await cluster.users.allow(user, ['DESCRIBE'], { topic });
    expect(await startupError(open())).toContain('AUTHORIZATION');
  });

  it('allow publishing, but not creating, deleting or altering a topic [K65]', async () => {
    await cluster.users.allow(user, PERMISSIONS, { topic });
    const path = await open();
    await path.deliver({ eventId: 'only' });
    expect(await path.disagreements()).toEqual([]);
    const admin = new Admin({
      clientId: 'spec',
      ...cluster.clientOptionsOf({ username: user, password: 'right' }),
      retries: 0,
    });
    try {
      expect(await isDenied(admin.createTopics({ topics: ['another'], partitions: 1, replicas: 1 }))).toBe(true);
      expect(await isDenied(admin.deleteTopics({ topics: [topic] }))).toBe(true);
      expect(await isDenied(admin.createPartitions({ topics: [{ name: topic, count: 5 }] }))).toBe(true);
    } finally {
      await admin.close();
    }
    expect(await cluster.administer((administrator) => administrator.listTopics())).not.toContain('another');
    expect(await cluster.partitionsOf(topic)).toHaveLength(1);
  });

  it('do not allow writing to another topic, even one that it may describe [K70]', async () => {
    await cluster.users.allow(user, PERMISSIONS, { topic });
    const other = `other-${number}`;
    await cluster.createTopic({ name: other });
    await cluster.users.allow(user, ['DESCRIBE', 'DESCRIBE_CONFIGS'], { topic: other });
    const options = cluster.clientOptionsOf({ username: user, password: 'right' });
    const producer = new Producer({ clientId: 'spec', ...options, retries: false });
    const write = (name: string) =>
      producer.send({ acks: -1, messages: [{ topic: name, partition: 0, value: Buffer.from('a record') }] });
    try {
      await write(topic);
      expect(await isDenied(write(other))).toBe(true);
    } finally {
      await producer.close();
    }
    expect([await cluster.countRecords(topic), await cluster.countRecords(other)]).toEqual([1, 0]);
  });
});

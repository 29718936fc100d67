import { afterAll, beforeAll, describe, expect, it } from '@jest/globals';
import { Admin, Producer, type GenericError } from '@platformatic/kafka';
import { KafkaCluster, readWithJava, type ClientOptions } from './index.js';

let cluster: KafkaCluster;

beforeAll(async () => {
  cluster = await KafkaCluster.start({ security: 'sasl-ssl' });
});

afterAll(async () => {
  await cluster.close();
});

/** Returns undefined if the record was accepted, otherwise all error details. */
async function produceAs(options: ClientOptions, topic: string, value: string): Promise<string | undefined> {
  const producer = new Producer({ clientId: 'spec', ...options, retries: false });
  try {
    await producer.send({ messages: [{ topic, partition: 0, value: Buffer.from(value) }] });
    return undefined;
  } catch (error) {
    return reasons(error as GenericError);
  } finally {
    await producer.close();
  }
}

async function connectAs(options: ClientOptions): Promise<string | undefined> {
  const admin = new Admin({ clientId: 'spec', ...options, retries: 0 });
  try {
    await admin.metadata({ topics: [] });
    return undefined;
  } catch (error) {
    return reasons(error as GenericError);
  } finally {
    await admin.close();
  }
}

/**
 * Collects the details of an error tree. Avoids instanceof, because Node's errors are not instances of Jest's Error.
 */
function reasons(error: unknown): string {
  if (typeof error !== 'object' || error === null) return '';
  const {
    message = '',
    code = '',
    apiId = '',
    errors = [],
    cause,
  } = error as Partial<GenericError> & { errors?: unknown[]; apiId?: string };
  return [`${message} ${code} ${apiId}`, ...errors.map(reasons), reasons(cause)].join('\n');
}

describe('users of a secure cluster', () => {
  it('authenticate only with their current password', async () => {
    await cluster.users.setPassword('ann', 'first');
    expect(await connectAs(cluster.clientOptionsOf({ username: 'ann', password: 'first' }))).toBeUndefined();
    expect(await connectAs(cluster.clientOptionsOf({ username: 'ann', password: 'wrong' }))).toMatch(
      /SASL_AUTHENTICATION_FAILED/,
    );
    expect(await connectAs(cluster.clientOptionsOf({ username: 'nobody', password: 'first' }))).toMatch(
      /SASL_AUTHENTICATION_FAILED/,
    );
    await cluster.users.setPassword('ann', 'second');
    expect(await connectAs(cluster.clientOptionsOf({ username: 'ann', password: 'first' }))).toMatch(
      /SASL_AUTHENTICATION_FAILED/,
    );
    expect(await connectAs(cluster.clientOptionsOf({ username: 'ann', password: 'second' }))).toBeUndefined();
  });

  it('have the permissions granted to them until these are revoked', async () => {
    await cluster.createTopic({ name: 'orders' });
    await cluster.users.setPassword('producer', 'secret');
    const producer = cluster.clientOptionsOf({ username: 'producer', password: 'secret' });
    expect(await produceAs(producer, 'orders', 'too early')).toMatch(/TOPIC_AUTHORIZATION_FAILED/);
    await cluster.users.allow('producer', ['DESCRIBE', 'WRITE'], { topic: 'orders' });
    expect(await produceAs(producer, 'orders', 'allowed')).toBeUndefined();
    await cluster.users.revoke('producer', ['WRITE'], { topic: 'orders' });
    expect(await produceAs(producer, 'orders', 'too late')).toMatch(/TOPIC_AUTHORIZATION_FAILED/);
    expect((await readWithJava(cluster, 'orders')).map(({ value }) => value?.toString())).toEqual(['allowed']);
  });
});

describe("the client listener's certificate", () => {
  it('is rejected if expired, from another CA or for another host, while the cluster keeps running', async () => {
    const stranger = await cluster.security.createAuthority();
    for (const [options, reason] of [
      [{ validDays: [-2, -1] }, /CERT_HAS_EXPIRED/],
      [{ authority: stranger }, /SELF_SIGNED_CERT_IN_CHAIN/],
      [{ hosts: ['elsewhere.example'] }, /ERR_TLS_CERT_ALTNAME_INVALID/],
    ] as const) {
      await cluster.replaceCertificate(1, options);
      expect(await connectAs(cluster.clientOptions)).toMatch(reason);
    }
    await cluster.replaceCertificate(1, { authority: stranger });
    expect(await connectAs({ ...cluster.clientOptions, tls: { ca: stranger.certificate } })).toBeUndefined();
    await cluster.replaceCertificate(1, {});
    expect(await connectAs(cluster.clientOptions)).toBeUndefined();
  });

  it('is required: clients without TLS or without credentials are disconnected [K69]', async () => {
    const { bootstrapBrokers, tls } = cluster.clientOptions;
    // Version 2 of the client reports the reason.
    expect(await connectAs({ bootstrapBrokers })).toMatch(/Connection closed|Broker requires TLS/);
    expect(await connectAs({ bootstrapBrokers, ...(tls === undefined ? {} : { tls }) })).toMatch(/Connection closed/);
  });
});

it('authenticates three nodes to each other by certificate', async () => {
  const three = await KafkaCluster.start({ nodes: 3, security: 'sasl-ssl' });
  try {
    await three.createTopic({ name: 'orders', assignments: [[2, 3, 1]] });
    await three.kill(2);
    await three.restart(2);
    expect(await produceAs(three.clientOptions, 'orders', 'one')).toBeUndefined();
    expect(await readWithJava(three, 'orders')).toHaveLength(1);
    expect((await three.partitionsOf('orders'))[0]?.isr.toSorted()).toEqual([1, 2, 3]);
  } finally {
    await three.close();
  }
});

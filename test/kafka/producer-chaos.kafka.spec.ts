import { afterAll, afterEach, beforeAll, describe, expect, it } from '@jest/globals';
import { installedClientVersion } from '../../src/kafka/protocol/index.js';
import { KafkaCluster } from '../kafka-cluster/index.js';
import { until } from '../support/until.js';
import { ClientProducer } from './support/client-producer.js';
import { audit, expectAllAcknowledged, FAULTLESS, RealProducer } from './support/real-producer.js';

const PARTITIONS = 4;
/** Number of records to acknowledge while one node is down. */
const RECORDS_PER_FAULT = 700;

let cluster: KafkaCluster;
let opened: RealProducer[] = [];

async function open(
  topic: string,
  partitions: number,
  settings: Parameters<typeof RealProducer.open>[3] = {},
): Promise<RealProducer> {
  const producer = await RealProducer.open(
    cluster.proxiedClientOptions.bootstrapBrokers as string[],
    topic,
    partitions,
    settings,
  );
  opened.push(producer);
  return producer;
}

beforeAll(async () => {
  cluster = await KafkaCluster.start({ nodes: 3, hasFaultProxies: true });
});

afterEach(async () => {
  for (const node of cluster.nodeIds) cluster.proxy(node).heal();
  for (const producer of opened) await producer.close();
  opened = [];
});

afterAll(() => cluster.close());

describe('a connection that is cut', () => {
  /**
   * The followers of a new topic can take seconds to start fetching. Another producer waits for them with one record,
   * so that only the injected fault causes a retry or a missed deadline.
   */
  async function createReplicatedTopic(name: string): Promise<void> {
    await cluster.createTopic({ name, assignments: [[1, 2, 3]] });
    expect((await (await open(name, 1)).send('other', 'replicated')).kind).toBe('ACKNOWLEDGED');
  }

  it.each(['cutRequest', 'cutAnswer'] as const)(
    '(%s) stores each record once, at its acknowledged offset [K44]',
    async (kind) => {
      await createReplicatedTopic(kind);
      const real = await open(kind, 1);
      await real.send('k', 'before');
      const fault = cluster.proxy(1).inject({ kind }, { times: 3 });
      await Promise.all(Array.from({ length: 20 }, (_, place) => real.send('k', `record ${place}`)));
      expect(fault.hits).toBe(3);
      expectAllAcknowledged(await audit(cluster, kind, real.sent), 21);
      expect(real.sessionsEnded).toBe(0);
      expect(real.requests.map(({ result }) => result)).toEqual([
        'acknowledged',
        'undecided',
        'undecided',
        'undecided',
        'acknowledged',
      ]);
    },
  );

  it('after the append until the deadline leaves stored records indeterminate and ends the session [K13]', async () => {
    await createReplicatedTopic('givenup');
    const real = await open('givenup', 1, { deliveryTimeoutMs: 5000 });
    await real.send('k', 'before');
    const fault = cluster.proxy(1).inject({ kind: 'cutAnswer' }, { times: Number.POSITIVE_INFINITY });
    expect((await Promise.all([real.send('k', 'a'), real.send('k', 'b')])).map(({ kind }) => kind)).toEqual([
      'INDETERMINATE',
      'INDETERMINATE',
    ]);
    fault.end();
    expect((await real.send('k', 'after')).kind).toBe('ACKNOWLEDGED');
    expect(await audit(cluster, 'givenup', real.sent)).toMatchObject({
      ...FAULTLESS,
      acknowledged: 2,
      indeterminate: 2,
      indeterminateStored: 2,
    });
    expect(real.sessionsEnded).toBe(1);
  });

  it('differs from a slow response, which is reported as a late acknowledgement after the deadline [K45]', async () => {
    await createReplicatedTopic('held');
    const real = await open('held', 1, { deliveryTimeoutMs: 2000, requestTimeoutMs: 15_000 });
    await real.send('k', 'before');
    const fault = cluster.proxy(1).inject({ kind: 'holdAnswer' });
    expect((await real.send('k', 'held')).kind).toBe('INDETERMINATE');
    fault.end();
    await until(() => real.sent[1]?.late !== undefined);
    expect((await real.send('k', 'after')).kind).toBe('ACKNOWLEDGED');
    expect(await audit(cluster, 'held', real.sent)).toMatchObject({
      ...FAULTLESS,
      acknowledged: 2,
      late: 1,
      indeterminateStored: 1,
    });
    expect(real.sessionsEnded).toBe(0);
  });
});

describe('chaos', () => {
  /** Sends records to four partitions while connections are cut at random and each node in turn is killed or paused. */
  async function chaos(real: RealProducer): Promise<void> {
    const seed = 20;
    for (const node of cluster.nodeIds) {
      const proxy = cluster.proxy(node);
      for (const [place, kind] of (['cutRequest', 'cutAnswer', 'dropAnswer'] as const).entries())
        proxy.inject(
          { kind },
          {
            times: Number.POSITIVE_INFINITY,
            chance: { probability: kind === 'dropAnswer' ? 0.005 : 0.04, seed: seed + node + place * 10 },
          },
        );
    }
    const state = { isOver: false };
    let count = 0;
    let acknowledged = 0;
    const senders = Array.from({ length: 24 }, async (_, sender) => {
      while (!state.isOver)
        if ((await real.send(`key-${sender}`, `record ${(count += 1)}`)).kind === 'ACKNOWLEDGED') acknowledged += 1;
    });
    for (const node of cluster.nodeIds) {
      if (node === 2) cluster.pause(node);
      else await cluster.kill(node);
      const goal = acknowledged + RECORDS_PER_FAULT;
      await until(() => acknowledged >= goal);
      if (node === 2) cluster.resume(node);
      else await cluster.restart(node);
    }
    state.isOver = true;
    for (const node of cluster.nodeIds) cluster.proxy(node).heal();
    await Promise.all(senders);
  }

  it('within the deadline loses nothing, repeats nothing and keeps the order of each key [K47]', async () => {
    await cluster.createTopic({ name: 'chaos', partitions: PARTITIONS });
    const real = await open('chaos', PARTITIONS, { deliveryTimeoutMs: 60_000, requestTimeoutMs: 2500 });
    await chaos(real);
    const found = await audit(cluster, 'chaos', real.sent);
    process.stdout.write(`chaos: ${JSON.stringify({ ...found, requests: countsOf(real) })}\n`);
    expectAllAcknowledged(found, real.sent.length);
    expect(found.acknowledged).toBeGreaterThan(1000);
    expect(real.sessionsEnded).toBe(0);
  });

  it('beyond the deadline loses and repeats nothing, and reports uncertain records INDETERMINATE [K48]', async () => {
    await cluster.createTopic({ name: 'short', partitions: PARTITIONS });
    const real = await open('short', PARTITIONS, {
      deliveryTimeoutMs: 1500,
      requestTimeoutMs: 1000,
      replicaTimeoutMs: 800,
    });
    await chaos(real);
    const found = await audit(cluster, 'short', real.sent);
    process.stdout.write(
      'chaos with a short deadline: ' +
        `${JSON.stringify({ ...found, sessionsEnded: real.sessionsEnded, requests: countsOf(real) })}\n`,
    );
    expect(found).toMatchObject(FAULTLESS);
    expect(found.acknowledged).toBeGreaterThan(1000);
    expect(real.sessionsEnded).toBeGreaterThan(0);
  });
});

/**
 * Shows why this package has its own producer. Version 1 of the library loses acknowledged
 * records; version 2 does not. Under the chaos above, version 1 settles nothing and throws uncatchable errors, so each
 * fault is injected separately here.
 */
describe("the client library's producer", () => {
  const isVersion1 = installedClientVersion().startsWith('1.');
  let client: ClientProducer;
  async function openClient(topic: string): Promise<void> {
    await cluster.createTopic({ name: topic, assignments: [[1, 2, 3]] });
    client = new ClientProducer(cluster.proxiedClientOptions, topic);
    // A new cluster cannot allocate producer ids at first.
    await until(async () => (await client.send('before')).kind === 'ACKNOWLEDGED');
    client.sent.splice(0);
  }
  afterEach(() => client.close());

  it('in version 1 acknowledges but loses each record that follows a lost response [K54]', async () => {
    await openClient('clientcut');
    for (let round = 0; round < 5; round += 1) {
      cluster.proxy(1).inject({ kind: 'cutAnswer' });
      expect((await client.send(`cut ${round}`)).kind).toBe('INDETERMINATE');
      expect((await client.send(`next ${round}`)).kind).toBe('ACKNOWLEDGED');
    }
    expect(await audit(cluster, 'clientcut', client.sent)).toMatchObject({
      acknowledged: 5,
      missing: isVersion1 ? 5 : 0,
      indeterminateStored: 5,
    });
  });

  it('in version 1 acknowledges ten concurrent records but stores only one [K55]', async () => {
    await openClient('clientten');
    await Promise.all(Array.from({ length: 10 }, (_, place) => client.send(`at a time ${place}`)));
    expect(await audit(cluster, 'clientten', client.sent)).toMatchObject({
      acknowledged: 10,
      missing: isVersion1 ? 9 : 0,
    });
  });
});

function countsOf(real: RealProducer): Record<string, number> {
  const counts: Record<string, number> = {};
  for (const { result, isRepetition } of real.requests) {
    const name = isRepetition ? `${result} repetition` : result;
    counts[name] = (counts[name] ?? 0) + 1;
  }
  return counts;
}

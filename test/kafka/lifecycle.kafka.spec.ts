import { afterAll, afterEach, beforeAll, describe, expect, it } from '@jest/globals';
import { Registry } from 'prom-client';
import { KafkaMetrics } from '../../src/kafka/metrics/index.js';
import type { KafkaOptions } from '../../src/kafka/settings/index.js';
import { API_KEYS, KafkaCluster } from '../kafka-cluster/index.js';
import { outboxes, type OutboxFixture } from '../support/outbox-fixture.js';
import { until } from '../support/until.js';
import { destinationOf, kafkaPaths, type KafkaPath } from './support/kafka-path.js';

const PARTITIONS = 4;
const SCOPES = 20;
const FOREVER = { times: Number.POSITIVE_INFINITY };

const openPath = kafkaPaths();
const newOutbox = outboxes();
let cluster: KafkaCluster;

beforeAll(async () => {
  cluster = await KafkaCluster.start({ hasFaultProxies: true });
});
afterEach(() => {
  cluster.proxy(1).heal();
});
afterAll(async () => {
  await cluster.close();
});

interface Opening {
  readonly topic: string;
  readonly outbox?: OutboxFixture;
  readonly producer?: KafkaOptions['producer'];
  readonly metrics?: KafkaMetrics;
}

async function open({ topic, outbox, producer, metrics }: Opening): Promise<KafkaPath> {
  if (outbox === undefined) await cluster.createTopic({ name: topic, partitions: PARTITIONS });
  const kafka: KafkaOptions = {
    clusterId: cluster.clusterId,
    bootstrapServers: cluster.proxiedClientOptions.bootstrapBrokers as string[],
    securityProfile: 'local-plaintext-v1',
    producer: { maxBlockMs: 2000, deliveryTimeoutMs: 30_000, requestTimeoutMs: 20_000, ...producer },
    connectTimeoutMs: 1000,
    attestation: { intervalMs: 200, successThreshold: 1 },
    destinations: [destinationOf(topic, { partitions: PARTITIONS })],
  };
  const path = await openPath({ cluster, outbox: outbox ?? (await newOutbox()), kafka, deps: { observer: metrics } });
  if (metrics !== undefined) metrics.watch(path.publisher);
  return path;
}

/** Creates `count` events per scope, starting at sequence `from`. */
function eventsOf(from: number, count: number) {
  return Array.from({ length: count * SCOPES }, (_, index) => {
    const [scope, sequence] = [`scope-${index % SCOPES}`, from + Math.floor(index / SCOPES)];
    return { eventId: `${scope}-${sequence}`, scope, sequence };
  });
}

describe('producer generations', () => {
  it('rotate fifty times under load, store each event once and leak no connection [K61]', async () => {
    const path = await open({ topic: 'rotated' });
    await path.deliver({ eventId: 'before' });
    await path.append(...eventsOf(0, 20));
    for (let change = 0; change < 50; change += 1) await path.publisher.rotate();
    await path.delivered();
    expect(path.publisher.load.generation).toBe(51);
    expect(await path.disagreements()).toEqual([]);
    expect(await cluster.countRecords('rotated')).toBe(1 + 20 * SCOPES);
    await until(() => cluster.proxy(1).connectionCount === 0);
  });

  it('hold an event for the operator if a rotation cuts off its response, although it is stored [K57]', async () => {
    const path = await open({ topic: 'forced', producer: { drainTimeoutMs: 100 } });
    await path.deliver({ eventId: 'before' });
    const held = cluster.proxy(1).inject({ kind: 'holdAnswer' });
    await path.append({ eventId: 'cut-off', scope: 's', sequence: 0 }, { eventId: 'next', scope: 's', sequence: 1 });
    await until(() => held.hits === 1);
    await path.publisher.rotate();
    await path.append({ eventId: 'of-another-scope' });
    await path.waitForOutcome('ACKNOWLEDGED', ['of-another-scope']);
    expect(path.outcomesOf('cut-off')).toEqual(['INDETERMINATE CLIENT_CLOSED']);
    expect(path.outcomesOf('next')).toEqual([]);
    expect(await path.disagreements()).toEqual([]);
    expect(await path.stateOf('cut-off')).toBe('HOLD');
    expect(await cluster.countRecords('forced')).toBe(3);
  });
});

describe('a shutdown under load', () => {
  it('waits for publishes in flight; the next process continues and each event is stored once [K62]', async () => {
    const path = await open({ topic: 'stopped' });
    const events = eventsOf(0, 20);
    await path.append(...events);
    await until(() => path.outcomes.size > SCOPES);
    expect(await path.disagreements()).toEqual([]);
    expect((await path.outbox.deliveries()).filter(({ state }) => state === 'CLAIMED')).toEqual([]);

    const next = await open({ topic: 'stopped', outbox: path.outbox });
    await next.delivered();
    expect(await cluster.countRecords('stopped')).toBe(events.length);
  });

  it('that times out leaves a stored event indeterminate, and it is republished with the same id [K63]', async () => {
    const path = await open({ topic: 'cut', producer: { drainTimeoutMs: 100 } });
    await path.deliver({ eventId: 'before' });
    const held = cluster.proxy(1).inject({ kind: 'holdAnswer' });
    await path.append({ eventId: 'open' });
    await until(() => held.hits === 1);
    await path.publisher.close();
    await until(() => path.outcomesOf('open').length === 1);
    expect(path.outcomesOf('open')).toEqual(['INDETERMINATE CLIENT_CLOSED']);
    expect(await path.disagreements()).toEqual([]);
    expect(await path.stateOf('open')).toBe('RETRY_WAIT');

    const next = await open({ topic: 'cut', outbox: path.outbox });
    await next.delivered();
    expect(await cluster.countRecords('cut')).toBe(3);
  });
});

describe('an outage', () => {
  it('uses no attempts of waiting events, which are then sent once without a retry storm [K124]', async () => {
    const path = await open({ topic: 'outage' });
    await path.deliver(...eventsOf(0, 1));
    await cluster.kill(1);
    await until(() => path.publisher.readiness === 'ACTIVE_NOT_READY');
    await path.append(...eventsOf(1, 15));
    await waitForChecks(path, 5);
    expect(
      (await path.outbox.deliveries()).filter((row) => row.state !== 'DELIVERY_RECORDED' && row.claim_count > 0),
    ).toEqual([]);
    await cluster.restart(1);
    const before = produceRequests();
    await path.delivered();
    expect(produceRequests() - before).toBeLessThan(2 * 15 * SCOPES);
    expect(await path.disagreements()).toEqual([]);
    expect(await cluster.countRecords('outage')).toBe(16 * SCOPES);
  });

  it('is retried with increasing backoff by a record in flight [K125]', async () => {
    const path = await open({ topic: 'seldom', producer: { deliveryTimeoutMs: 5000, requestTimeoutMs: 4000 } });
    await path.deliver({ eventId: 'before' });
    const cut = cluster.proxy(1).inject({ kind: 'cutRequest' }, FOREVER);
    await path.append({ eventId: 'tried' });
    await path.waitForOutcome('INDETERMINATE DEADLINE_EXCEEDED', ['tried']);
    // The delays are at least 100, 200, 400, 800, 1600 and 2000 ms.
    expect(cut.hits).toBeLessThanOrEqual(7);
    cut.end();
    await path.delivered();
    expect(await path.disagreements()).toEqual([]);
  });
});

describe('the metrics', () => {
  it('have no per-event series, and none with an id, a key or a topic [K135]', async () => {
    const registry = new Registry();
    const path = await open({ topic: 'measured', metrics: await KafkaMetrics.open(registry) });
    const series = async (): Promise<string[]> =>
      (await registry.metrics())
        .split('\n')
        .filter((line) => line !== '' && !line.startsWith('#'))
        .map((line) => line.slice(0, line.lastIndexOf(' ')));
    await path.deliver(...eventsOf(0, 1));
    const few = await series();
    const events = eventsOf(1, 20);
    await path.deliver(...events);
    const many = await series();
    expect(many.length - few.length).toBeLessThan(events.length / 4);
    expect(many.filter((name) => /scope-|measured|127\.0\.0\.1|[0-9a-f]{16}/.test(name))).toEqual([]);
    expect(many).toContain('messaging_kafka_ready');
  });
});

/** Waits for `count` more topology checks by the publisher. */
async function waitForChecks(path: KafkaPath, count: number): Promise<void> {
  const lastCheck = (): unknown =>
    (path.publisher.describe()['topology'] as { readonly lastLookAt: unknown }).lastLookAt;
  for (let check = 0; check < count; check += 1) {
    const before = lastCheck();
    await until(() => lastCheck() !== before);
  }
}

function produceRequests(): number {
  return cluster.proxy(1).requests.filter(({ apiKey }) => apiKey === API_KEYS.produce).length;
}

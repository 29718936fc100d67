import { randomInt } from 'node:crypto';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it } from '@jest/globals';
import type { KafkaOptions } from '../../src/kafka/settings/index.js';
import { below, seededRandom, shuffled } from '../crash/seeded-random.js';
import { eventually, KafkaCluster } from '../kafka-cluster/index.js';
import { nodeProcesses, type NodeProcess } from '../support/node-process.js';
import { outboxes, TEST_SCHEMA, type OutboxFixture } from '../support/outbox-fixture.js';
import { temporaryDirectories } from '../support/temporary-directory.js';
import { expectTopicAgrees } from './support/topic-agreement.js';

const SCOPES = 8;
/** Rounded up so that every scope has the same number. */
const EVENTS = Math.ceil(Number(process.env['MMMQ_KAFKA_EVENTS'] ?? 1200) / SCOPES) * SCOPES;
const TOPIC = 'thing.events';
/** The faults of one round. One is injected during each part of the events, in an order determined by the seed. */
const ROUND = [
  'kill a relay',
  'kill a broker',
  'kill a relay',
  'kill both relays',
  'kill a broker',
  'kill a relay',
] as const;
const SEED = Number(process.env['MMMQ_KAFKA_SEED'] ?? randomInt(2 ** 31));
const random = seededRandom(SEED);
const FAULTS = Array.from({ length: Math.ceil(EVENTS / 25_000) }, () => shuffled(ROUND, random)).flat();
const WAIT_TIMEOUT_MS = 120_000 + EVENTS * 40;

const newOutbox = outboxes();
const spawn = nodeProcesses();
const newDirectory = temporaryDirectories();
let cluster: KafkaCluster;

beforeAll(async () => {
  cluster = await KafkaCluster.start({ nodes: 3 });
  await cluster.createTopic({
    name: TOPIC,
    partitions: 4,
    replicationFactor: 3,
    config: { 'min.insync.replicas': '2', 'retention.ms': '604800000', 'unclean.leader.election.enable': 'false' },
  });
});
afterAll(async () => {
  await cluster.close();
});

function relayProcess(outbox: OutboxFixture, cwd: string): NodeProcess {
  const kafka: KafkaOptions = {
    activation: 'QUALIFICATION_ONLY',
    clusterId: cluster.clusterId,
    bootstrapServers: cluster.bootstrapServers,
    securityProfile: 'local-plaintext-v1',
    producer: { admissionTimeoutMs: 100, maxBlockMs: 500, deliveryTimeoutMs: 4000, requestTimeoutMs: 3000 },
    connectTimeoutMs: 500,
    attestation: { intervalMs: 500, successThreshold: 1 },
    destinations: [
      {
        logicalDestinationId: 'things',
        bindingRevision: 'b1',
        topic: TOPIC,
        partitions: 4,
        maximumEnvelopeBytes: 10_000,
      },
    ],
  };
  const database = {
    connectionString: outbox.url,
    maxConnections: 6,
    connectTimeoutMs: 5000,
    lockTimeoutMs: 5000,
    statementTimeoutMs: 6000,
    queryTimeoutMs: 7000,
    applicationName: 'killed',
  };
  const options = {
    workers: 2,
    fanIn: 4,
    claimLeaseMs: 12_000,
    admissionReserveMs: 500,
    outcomeReserveMs: 1000,
    safetyMarginMs: 500,
    pollIntervalMs: 20,
    triageIntervalMs: 50,
    backoff: { initialMs: 50, maxMs: 1000 },
  };
  const input = { dist: join(import.meta.dirname, '../../dist'), database, schema: TEST_SCHEMA, kafka, options };
  return spawn(join(import.meta.dirname, 'support/kafka-relay.program.mjs'), {
    cwd,
    env: { RELAY_INPUT: JSON.stringify(input) },
  });
}

describe('from a transaction to Kafka', () => {
  it(
    `keeps ${EVENTS} events in ${SCOPES} scopes in order across kills, loses none and journals duplicates [K122]`,
    async () => {
      console.log(`MMMQ_KAFKA_SEED=${SEED}: ${FAULTS.join(', ')}`);
      const startedAtMs = performance.now();
      const outbox = await newOutbox();
      const cwd = await newDirectory();
      const relays = [relayProcess(outbox, cwd), relayProcess(outbox, cwd)];
      const replace = async (index: number): Promise<void> => {
        await relays[index]?.end('SIGKILL');
        relays[index] = relayProcess(outbox, cwd);
      };
      const watching = await outbox.connect();
      /** Waits until `count` events are recorded. Polling without a pause would cost more than the relays do. */
      const recorded = (count: number): Promise<void> => {
        const text = `SELECT count(*)::integer FROM outbox_delivery WHERE state = 'DELIVERY_RECORDED'`;
        const isReached = async (): Promise<boolean> =>
          ((await watching.query<{ count: number }>(text)).rows[0]?.count ?? 0) >= count;
        return eventually(`${count} events are recorded`, isReached, WAIT_TIMEOUT_MS);
      };

      let appended = 0;
      for (const [part, fault] of FAULTS.entries()) {
        const end = Math.round((EVENTS * (part + 1)) / FAULTS.length);
        const events = Array.from({ length: end - appended }, (_, index) => {
          const number = appended + index;
          const scope = `scope-${number % SCOPES}`;
          return { eventId: `${scope}-${Math.floor(number / SCOPES)}`, scope, sequence: Math.floor(number / SCOPES) };
        });
        const before = appended;
        await outbox.append(...events);
        appended = end;
        // Inject the fault partway through these events.
        await recorded(Math.ceil(before + (end - before) * (0.1 + random() * 0.6)));
        if (fault === 'kill a broker') {
          const leader = await cluster.leaderOf(TOPIC, below(random, 4));
          await cluster.kill(leader);
          await cluster.restart(leader);
        } else {
          const first = below(random, 2);
          await replace(first);
          if (fault === 'kill both relays') await replace(1 - first);
        }
      }
      await recorded(EVENTS);
      // One relay can finish the events while the other is still starting and has no signal handler.
      for (const relay of relays) await relay.printed(/the relay runs/);
      expect(await Promise.all(relays.map((relay) => relay.end()))).toEqual([
        { code: 0, signal: null },
        { code: 0, signal: null },
      ]);

      const scopes = Array.from({ length: SCOPES }, (_, scope) => `scope-${scope}`);
      const repetitions = await expectTopicAgrees({ cluster, topic: TOPIC, outbox }, scopes, EVENTS / SCOPES);
      console.log(
        `${EVENTS} events, with ${repetitions} duplicates, in ` +
          `${Math.round((performance.now() - startedAtMs) / 1000)} s`,
      );
    },
    WAIT_TIMEOUT_MS * 2,
  );
});

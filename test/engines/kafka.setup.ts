import { afterAll, afterEach, beforeAll } from '@jest/globals';
import type { Engine } from '../../src/core/index.js';
import { KafkaCluster } from '../kafka-cluster/index.js';
import { kafkaEngine, kafkaOptionsOf, newNamespace, SHORT_SESSIONS } from '../support/kafka-engine.js';
import { installTestEngine } from '../support/test-engine.js';

/** A broker that restarts after a kill waits for its old session to end. */
const SESSION_TIMEOUT_MS = 5000;

/** Undefined if the lane has started a cluster for all specs. */
let cluster: KafkaCluster | undefined;
let servers: string[];
const engines: Engine[] = [];
const namespaces = new Map<string, string>();
const observers = new Map<string, Promise<Engine>>();

function namespaceOf(rootDir: string): string {
  const namespace = namespaces.get(rootDir) ?? newNamespace();
  namespaces.set(rootDir, namespace);
  return namespace;
}

function optionsOf(rootDir: string): object {
  return kafkaOptionsOf(servers, {
    namespace: namespaceOf(rootDir),
    sessionTimeoutMs: SESSION_TIMEOUT_MS,
  });
}

beforeAll(async () => {
  const shared = process.env['MMMQ_TEST_KAFKA_SERVER'];
  if (shared === undefined) cluster = await KafkaCluster.start({ overrides: SHORT_SESSIONS });
  servers = cluster?.bootstrapServers ?? [shared as string];
});
afterEach(async () => {
  for (const observer of observers.values()) await (await observer).close();
  observers.clear();
});
afterAll(async () => {
  for (const engine of engines) await engine.close();
  await cluster?.close();
});

installTestEngine({
  embedded: async (rootDir) => ({ options: { engine: 'kafka', kafka: optionsOf(rootDir) } }),
  standalone: async (rootDir) => ({
    env: { MMMQ_BROKER_ENGINE: 'kafka' },
    settings: {
      kafka: {
        'bootstrap-servers': servers,
        'security-profile': 'local-plaintext-v1',
        engine: { namespace: namespaceOf(rootDir), 'session-timeout-ms': SESSION_TIMEOUT_MS },
      },
    },
  }),
  created: (engine) => void engines.push(engine),
  observer(rootDir) {
    const open = async (): Promise<Engine> => {
      const engine = kafkaEngine(optionsOf(rootDir));
      await engine.open();
      return engine;
    };
    if (!observers.has(rootDir)) observers.set(rootDir, open());
    return observers.get(rootDir) as Promise<Engine>;
  },
});

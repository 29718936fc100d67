import { afterAll, beforeAll, it } from '@jest/globals';
import { describeSharedClaims } from '../engines/shared-claims.suite.js';
import { expectRecoveryFromFailedStart } from '../support/failed-start.js';
import { kafkaEngine, kafkaOptionsOf, newNamespace, sharedKafka, type SharedKafka } from '../support/kafka-engine.js';

let kafka: SharedKafka;
let namespace: string;

beforeAll(async () => void (kafka = await sharedKafka()));
afterAll(() => kafka.close());

const optionsOf = (sessionTimeoutMs: number): object =>
  kafkaOptionsOf(kafka.bootstrapServers, { namespace, sessionTimeoutMs });

describeSharedClaims({
  name: 'Kafka',
  shortLeaseMs: 3000,
  advice: 'kafka.engine.sessionTimeoutMs',
  newStore() {
    namespace = newNamespace();
    return (leaseMs, logged) => {
      const write = (line: string): void => void logged.push(line);
      return kafkaEngine(optionsOf(leaseMs), { logger: { log: write, warn: write, error: write } });
    };
  },
  peerSource: () => `import { KafkaEngine, kafkaEngineSettings } from './dist/engines/kafka/index.js';
    const logger = { log() {}, warn() {}, error() {} };
    const engine = new KafkaEngine(kafkaEngineSettings(${JSON.stringify(optionsOf(10_000))}), { logger });`,
});

it('leaves its groups after an error in a bootstrap hook', async () => {
  namespace = newNamespace();
  const kafkaOptions = JSON.stringify(optionsOf(300_000));
  await expectRecoveryFromFailedStart(
    'onApplicationBootstrap',
    `LocalModule.forRoot({ engine: 'kafka', kafka: ${kafkaOptions} })`,
  );
});

import { afterAll, beforeAll } from '@jest/globals';
import type { Engine } from '../../src/core/index.js';
import { KafkaNames } from '../../src/engines/kafka/cluster/kafka-names.js';
import { GroupCoordinator } from '../../src/kafka/group/index.js';
import { leaveGroupRequest } from '../../src/kafka/group/group.requests.js';
import type { KafkaTransport } from '../../src/kafka/protocol/index.js';
import { KafkaCluster } from '../kafka-cluster/index.js';
import { chosenKafka, openTransport } from './support/raw-client.js';
import { kafkaEngine, kafkaOptionsOf, newNamespace, SHORT_SESSIONS } from '../support/kafka-engine.js';
import { describeEngine } from '../conformance/engine.suite.js';

/** Produce, Fetch, ListOffsets and OffsetForLeaderEpoch. */
const LOG_REQUESTS = [0, 1, 2, 23];

let kafka: KafkaCluster;
let transport: KafkaTransport;

beforeAll(async () => {
  kafka = await KafkaCluster.start({ ...(await chosenKafka()), hasFaultProxies: true, overrides: SHORT_SESSIONS });
  transport = await openTransport(kafka.bootstrapServers);
});

afterAll(async () => {
  await transport.close();
  await kafka.close();
});

describeEngine({
  name: 'Kafka',
  isShared: true,
  waitLimitMs: 60_000,
  divergences: ['a restore of the partition'],
  async newStore() {
    const namespace = newNamespace();
    /** The client id of each is its index. */
    const engines: Engine[] = [];
    const start = (servers: readonly string[] = kafka.bootstrapServers): Engine => {
      const options = kafkaOptionsOf(servers, { namespace, sessionTimeoutMs: 60_000 });
      const engine = kafkaEngine({ ...options, clientId: String(engines.length) });
      engines.push(engine);
      return engine;
    };
    return {
      start: () => start(kafka.proxiedClientOptions.bootstrapBrokers as string[]),
      peer: () => start(),
      async backUp() {
        const restore = await kafka.backUp(1, [new KafkaNames(namespace).topicOf('t')]);
        return async (meanwhile) => {
          // Only the first node uses the proxy.
          const proxy = kafka.proxy(1);
          for (const apiKey of LOG_REQUESTS) proxy.inject({ kind: 'cutRequest' }, { apiKey, times: Infinity });
          await restore()
            .then(meanwhile)
            .finally(() => proxy.heal());
        };
      },
      // A third node that wants no topic starts a rebalance.
      async revoke(dispatcher) {
        const third = start();
        await third.open();
        await third.join(dispatcher, ['nothing'], () => undefined);
      },
      // As when the holder's session expires.
      async fence(dispatcher) {
        const holds = await Promise.all(
          engines.map(async (engine) =>
            (await engine.nodes()).some(({ isSelf, claims }) => isSelf && claims.length > 0),
          ),
        );
        const group = new GroupCoordinator(transport, new KafkaNames(namespace).dispatcherGroup(dispatcher));
        for (const { memberId, clientId } of (await group.describe()).members)
          if (holds[Number(clientId)]) await group.send(leaveGroupRequest(group.groupId, memberId));
      },
      dispose: async () => void (await Promise.all(engines.map((engine) => engine.close()))),
    };
  },
});

import { afterAll, beforeAll, jest } from '@jest/globals';
import type { Engine } from '../../src/core/index.js';
import { KafkaNames } from '../../src/engines/kafka/cluster/kafka-names.js';
import { GroupCoordinator } from '../../src/kafka/group/index.js';
import { leaveGroupRequest } from '../../src/kafka/group/group.requests.js';
import type { KafkaTransport } from '../../src/kafka/protocol/index.js';
import { KafkaCluster } from '../kafka-cluster/index.js';
import { chosenKafka, openTransport } from './support/raw-client.js';
import { kafkaEngine, kafkaOptionsOf, newNamespace } from '../support/kafka-engine.js';
import { describeEngine } from '../conformance/engine.suite.js';

jest.setTimeout(90_000);

let cluster: KafkaCluster;
let transport: KafkaTransport;

beforeAll(async () => {
  cluster = await KafkaCluster.start(await chosenKafka());
  transport = await openTransport(cluster.bootstrapServers);
}, 120_000);

afterAll(async () => {
  await transport.close();
  await cluster.close();
});

describeEngine({
  name: 'Kafka',
  isShared: true,
  waitLimitMs: 60_000,
  async newStore() {
    const namespace = newNamespace();
    const options = kafkaOptionsOf(cluster.bootstrapServers, { namespace });
    const groupOf = (dispatcher: string): string => new KafkaNames(namespace).dispatcherGroup(dispatcher);
    const peers: Engine[] = [];
    const start = (): Engine => kafkaEngine(options);
    return {
      start,
      peer: start,
      // A third node that wants no topic starts a rebalance.
      revoke: async (dispatcher) => {
        const third = start();
        peers.push(third);
        await third.open();
        await third.join(dispatcher, ['nothing'], () => undefined);
      },
      // As when the sessions of all members expire.
      fence: async (dispatcher) => {
        const coordinator = new GroupCoordinator(transport, groupOf(dispatcher));
        for (const { memberId } of (await coordinator.describe()).members)
          await coordinator.send(leaveGroupRequest(coordinator.groupId, memberId));
      },
      dispose: async () => void (await Promise.all(peers.map((peer) => peer.close()))),
    };
  },
});

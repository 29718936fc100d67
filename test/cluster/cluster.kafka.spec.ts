import { join } from 'node:path';
import { KafkaCluster } from '../kafka-cluster/index.js';
import { openTransport } from '../kafka/support/raw-client.js';
import { SHORT_SESSIONS } from '../support/kafka-engine.js';
import { describeCluster } from './cluster.suite.js';
import { CuttableProxy } from './cuttable-proxy.js';

/** With three brokers, the restart is a failover of partitions and groups. It is slow on two cores. */
const BROKERS = process.env['MMMQ_CLUSTER_KAFKA_BROKERS'] === '3' ? 3 : 1;
const OFFSETS_TOPIC = '__consumer_offsets';

describeCluster({
  name: `Kafka with ${BROKERS === 1 ? 'one broker' : 'three brokers'}`,
  async start() {
    const cluster = await KafkaCluster.start({ nodes: BROKERS, overrides: SHORT_SESSIONS });
    const ports = cluster.bootstrapServers.map((server) => Number(server.split(':')[1]));
    const proxies = await Promise.all([0, 1, 2].map(() => Promise.all(ports.map((port) => CuttableProxy.start(port)))));
    const proxiesOf = (node: number): CuttableProxy[] => proxies[node] ?? [];
    const kafka = {
      'bootstrap-servers': cluster.bootstrapServers,
      'security-profile': 'local-plaintext-v1',
      engine: { 'session-timeout-ms': 4000 },
    };
    return {
      settingsOf(node) {
        const redirects = Object.fromEntries(proxiesOf(node).map(({ port }, index) => [ports[index], port]));
        return {
          mmmq: { broker: { engine: 'kafka' }, kafka },
          env: { TEST_REDIRECTED_PORTS: JSON.stringify(redirects) },
          nodeArguments: ['--import', join(import.meta.dirname, 'redirect-ports.mjs')],
        };
      },
      async cut(node) {
        for (const proxy of proxiesOf(node)) proxy.cut();
        return () => proxiesOf(node).forEach((proxy) => proxy.heal());
      },
      // The broker that coordinates the groups.
      async restart() {
        const transport = await openTransport(cluster.bootstrapServers);
        const { topics } = await transport.metadata([OFFSETS_TOPIC]).finally(() => transport.close());
        await cluster.restart(topics.get(OFFSETS_TOPIC)?.partitions[0]?.leaderId ?? 1);
      },
      async stop() {
        await Promise.all(proxies.flat().map((proxy) => proxy.stop()));
        await cluster.close();
      },
    };
  },
});

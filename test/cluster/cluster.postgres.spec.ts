import { PostgresServer } from '../support/postgres-server.js';
import { describeCluster } from './cluster.suite.js';
import { CuttableProxy } from './cuttable-proxy.js';

describeCluster({
  name: 'PostgreSQL',
  async start() {
    const server = await PostgresServer.startOwn();
    const database = await server.createDatabase();
    const proxies = await Promise.all([0, 1, 2].map(() => CuttableProxy.start(Number(new URL(database).port))));
    return {
      settingsOf(node) {
        const url = Object.assign(new URL(database), { port: proxies[node]?.port }).href;
        return { mmmq: { broker: { engine: 'postgres', postgres: { url, 'lease-ms': 3000 } } } };
      },
      async cut(node) {
        proxies[node]?.cut();
        return () => proxies[node]?.heal();
      },
      restart: () => server.crash(),
      async stop() {
        await Promise.all(proxies.map((proxy) => proxy.stop()));
        await server.stop();
      },
    };
  },
});

import { randomBytes } from 'node:crypto';
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { Admin } from '@platformatic/kafka';
import { PACKAGE_DIST } from '../../harness/package-dist.js';
import type { Workbench } from '../../harness/workbench.js';
import type { Endpoint } from '../generator/client.js';
import { endpointOf } from './broker.server.js';

/**
 * Starts nodes of the Kafka engine on an empty namespace. Their CPU time includes that of Kafka.
 * @returns `stop` also deletes the topics
 */
export async function startKafkaNodes(
  bench: Workbench,
  server: Endpoint,
  count: number,
): Promise<{ readonly endpoint: Endpoint; readonly stop: () => Promise<void> }> {
  const namespace = `bench${randomBytes(4).toString('hex')}`;
  const servers = [`127.0.0.1:${server.port}`];
  const engine = { namespace, 'replication-factor': 1 };
  const kafka = { 'bootstrap-servers': servers, 'security-profile': 'local-plaintext-v1', engine };
  const cwd = await bench.directory();
  const env = { SERVER_PORT: '0', MMMQ_CONFIG_FILE: join(cwd, 'mmmq.yaml') };
  await writeFile(env.MMMQ_CONFIG_FILE, JSON.stringify({ mmmq: { broker: { engine: 'kafka' }, kafka } }));
  const main = join(PACKAGE_DIST, 'main.js');
  const nodes = await Promise.all(Array.from({ length: count }, () => bench.serve(main, { cwd, env })));
  const [first, ...others] = nodes.map(endpointOf) as [Endpoint, ...Endpoint[]];
  const otherPids = [server, ...others].map(({ pid }) => pid);
  const stop = async (): Promise<void> => {
    await Promise.all(nodes.map((node) => node.stop()));
    const admin = new Admin({ clientId: 'bench', bootstrapBrokers: servers });
    await admin.deleteTopics({ topics: (await admin.listTopics()).filter((topic) => topic.startsWith(namespace)) });
    await admin.close();
  };
  return { endpoint: { ...first, otherPorts: others.map(({ port }) => port), otherPids }, stop };
}

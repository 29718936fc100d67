import { Command, InvalidArgumentError, Option } from 'commander';
import { ConnectWorker, KafkaCluster, type NewTopic } from './index.js';

/** `npm run kafka` runs a real Kafka cluster until Ctrl-C. */

const DEFAULT_PORT = 9_092;
const DEFAULT_CONNECT_PORT = 8_083;
const HIGHEST_PORT = 65_535;

interface KafkaOptions {
  readonly nodes: '1' | '3';
  readonly secure: boolean;
  readonly topic: readonly NewTopic[];
  readonly port: number;
  readonly connect: boolean;
  readonly connectPort: number;
}

function topicOf(text: string, before: readonly NewTopic[]): NewTopic[] {
  const [, name, partitions = '1'] = /^([\w.-]+)(?::([1-9]\d{0,4}))?$/.exec(text) ?? [];
  if (name === undefined) throw new InvalidArgumentError('expected name or name:partitions, such as orders:8');
  return [...before, { name, partitions: Number(partitions) }];
}

function portOf(text: string): number {
  const port = /^\d+$/.test(text) ? Number(text) : 0;
  if (port < 1 || port > HIGHEST_PORT) throw new InvalidArgumentError(`must be an integer from 1 to ${HIGHEST_PORT}`);
  return port;
}

async function run({ nodes, secure, topic: topics, port, connect, connectPort }: KafkaOptions): Promise<void> {
  console.error(
    `starting Kafka with ${nodes === '1' ? 'one node' : `${nodes} nodes`}; ` +
      'the first run downloads about 54 MB of jars or the Kafka image',
  );
  const cluster = await KafkaCluster.start({
    nodes: nodes === '1' ? 1 : 3,
    security: secure ? 'sasl-ssl' : 'plaintext',
    port,
  });
  // No handler is needed earlier, because the cluster never outlives this process.
  const ended = new Promise<void>((resolve) => {
    for (const signal of ['SIGINT', 'SIGTERM'] as const) process.once(signal, () => resolve());
  });
  try {
    for (const topic of topics) {
      await cluster.createTopic(topic);
      console.log(`topic              ${topic.name}, partitions: ${topic.partitions}`);
    }
    if (secure) {
      const { admin, caFile } = cluster.security;
      console.log('security protocol  SASL_SSL, with SCRAM-SHA-512');
      console.log(`user name          ${admin.username}`);
      console.log(`password           ${admin.password}`);
      console.log(`CA file            ${caFile}`);
    }
    if (connect) {
      const worker = await ConnectWorker.start(cluster, { port: connectPort });
      console.log(`Kafka Connect      ${worker.url}`);
    }
    console.log(`cluster id         ${cluster.clusterId}`);
    console.log(`bootstrap servers  ${cluster.bootstrapServers.join(',')}`);
    console.log('Press Ctrl-C to stop. All data is then deleted.');
    await ended;
  } finally {
    await cluster.close();
  }
}

const command = new Command('npm run kafka --')
  .description(
    'Starts a real Apache Kafka on this machine for development and tests. Needs Java 25 and Maven 3.10, ' +
      'or Docker or Podman. --secure also needs openssl.',
  )
  .addOption(
    new Option('--nodes <count>', 'with 3, topics have three replicas, two of which must be in sync')
      .choices(['1', '3'])
      .default('1'),
  )
  .option('--secure', 'enable TLS, SCRAM-SHA-512 and ACLs, with a generated CA and super user', false)
  .option('--topic <name:partitions>', 'topic to create; repeatable', topicOf, [])
  .option('--port <number>', 'port of the first node; the others use the following ports', portOf, DEFAULT_PORT)
  .option('--connect', "also start Kafka Connect with Debezium's PostgreSQL connector; needs Maven", false)
  .option('--connect-port <number>', "port of Connect's REST API", portOf, DEFAULT_CONNECT_PORT)
  .action(run);

try {
  await command.parseAsync();
} catch (error) {
  console.error(error instanceof Error ? error.message : error);
  process.exitCode = 1;
}

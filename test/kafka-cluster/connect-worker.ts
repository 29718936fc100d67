import type { ChildProcess } from 'node:child_process';
import { once } from 'node:events';
import { cp, writeFile } from 'node:fs/promises';
import { basename, join } from 'node:path';
import { eventually } from './eventually.js';
import { fetchDebezium } from './jar-installation.js';
import type { KafkaCluster } from './kafka-cluster.js';
import { findPort } from './node-ports.js';

const START_LIMIT_MS = 180_000;
const KEPT_LOG_LENGTH = 200_000;
const SHOWN_LOG_LENGTH = 4_000;

export interface ConnectWorkerOptions {
  /** Port of the REST API. Default: any free port. */
  readonly port?: number | undefined;
  /** For benchmarks: gives the worker more memory and a fully optimizing JVM. */
  readonly isMeasured?: boolean;
}

/** One Kafka Connect worker in distributed mode, with Debezium's PostgreSQL connector. It ends with its cluster. */
export class ConnectWorker {
  /** The end of the worker's output: warnings and errors. */
  log = '';
  private process: ChildProcess | undefined;

  private constructor(
    private readonly cluster: KafkaCluster,
    /** The REST API, on 127.0.0.1 and without authentication. */
    readonly url: string,
    private readonly isMeasured: boolean,
  ) {}

  /**
   * Starts a worker and waits until it serves requests: about 5 s.
   * @throws {NotInstalledError} if Maven cannot download Debezium
   */
  static async start(
    cluster: KafkaCluster,
    { port, isMeasured = false }: ConnectWorkerOptions = {},
  ): Promise<ConnectWorker> {
    const plugins = join(cluster.directory, 'plugins');
    // A container sees only the cluster's directory.
    await cp(await fetchDebezium(), join(plugins, 'debezium'), { recursive: true });
    const worker = new ConnectWorker(cluster, `http://127.0.0.1:${await findPort(port)}`, isMeasured);
    const lines = Object.entries(workerProperties(cluster, worker.url, plugins)).map(
      ([name, value]) => `${name}=${value}\n`,
    );
    await writeFile(worker.propertiesFile, lines.join(''), { mode: 0o600 });
    await worker.launch();
    return worker;
  }

  get pid(): number {
    return this.cluster.installation.pidOf(this.name, this.running());
  }

  /** Kills the worker (SIGKILL). */
  async kill(): Promise<void> {
    const child = this.running();
    const ended = once(child, 'exit');
    this.cluster.installation.signal(this.name, child, 'SIGKILL');
    await ended;
  }

  /** Starts a killed worker again. It resumes its connectors from their stored offsets. */
  async launch(): Promise<void> {
    if (this.process !== undefined) throw new Error('the Connect worker is already running');
    const child = this.cluster.spawnJava(
      'org.apache.kafka.connect.cli.ConnectDistributed',
      { name: this.name, memoryMb: this.isMeasured ? 512 : 256, isLongRunning: this.isMeasured },
      [this.propertiesFile],
    );
    this.process = child;
    child.once('exit', () => (this.process = undefined));
    for (const stream of [child.stdout, child.stderr])
      stream?.on('data', (chunk: Buffer) => (this.log = (this.log + chunk.toString()).slice(-KEPT_LOG_LENGTH)));
    const isOver = async (): Promise<boolean> => {
      if (this.process === undefined) return true;
      const response = await fetch(`${this.url}/health`);
      await response.arrayBuffer();
      return response.ok;
    };
    await eventually('the Connect worker starts', isOver, START_LIMIT_MS);
    if (this.process === undefined)
      throw new Error(`the Connect worker exited during startup: ${this.log.slice(-SHOWN_LOG_LENGTH)}`);
  }

  private get propertiesFile(): string {
    return join(this.cluster.directory, 'connect.properties');
  }

  private get name(): string {
    return `${basename(this.cluster.directory)}-connect`;
  }

  private running(): ChildProcess {
    if (this.process === undefined) throw new Error('the Connect worker is not running');
    return this.process;
  }
}

function workerProperties(cluster: KafkaCluster, url: string, plugins: string): Record<string, string> {
  const client = Object.entries(cluster.administratorProperties);
  const internalTopics = ['config', 'offset', 'status'].flatMap((kind) => [
    [`${kind}.storage.topic`, `connect-${kind}`],
    [`${kind}.storage.replication.factor`, `${cluster.nodeIds.length}`],
  ]);
  return {
    ...Object.fromEntries(
      ['', 'producer.', 'consumer.', 'admin.'].flatMap((prefix) =>
        client.map(([name, value]) => [`${prefix}${name}`, value]),
      ),
    ),
    ...Object.fromEntries(internalTopics),
    'offset.storage.partitions': '1',
    'status.storage.partitions': '1',
    'group.id': 'connect',
    listeners: url,
    'plugin.path': plugins,
    'plugin.discovery': 'service_load',
    'key.converter': 'org.apache.kafka.connect.json.JsonConverter',
    'value.converter': 'org.apache.kafka.connect.json.JsonConverter',
    // The defaults would make a cutover wait a minute for an offset, and a restarted worker five for its tasks.
    'offset.flush.interval.ms': '500',
    'scheduled.rebalance.max.delay.ms': '0',
    'session.timeout.ms': '6000',
    'heartbeat.interval.ms': '1000',
  };
}

import type { ChildProcess } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import { cp, mkdtemp, readdir, realpath, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { Admin } from '@platformatic/kafka';
import { FaultProxy } from './fault-proxy.js';
import { findInstallation } from './find-installation.js';
import type { ClassOptions, Installation } from './installation.js';
import { KafkaAdministration, type ClientOptions } from './kafka-administration.js';
import { KafkaNode } from './kafka-node.js';
import { KafkaSecurity, type ClientCertificateOptions, type Credentials } from './kafka-security.js';
import { KafkaUsers } from './kafka-users.js';
import { findPorts, type NodePorts } from './node-ports.js';
import { nodeProperties, SHORT_BROKER_SESSION } from './node-properties.js';
import { Watchdog } from './watchdog.js';

const READY_LIMIT_MS = 90_000;

export interface KafkaClusterOptions {
  /** Default: 1. With three nodes, topics have three replicas, of which two must be in sync. */
  readonly nodes?: 1 | 3;
  /** Default: `plaintext`. `sasl-ssl` enables TLS, SCRAM-SHA-512 and ACLs, with generated certificates. */
  readonly security?: 'plaintext' | 'sasl-ssl';
  /** Adds an optional fault proxy in front of each node. Plaintext only, because the proxy parses the traffic. */
  readonly hasFaultProxies?: boolean;
  /** Names of additional listeners with TLS and without SASL. Needs `sasl-ssl`. */
  readonly tlsListeners?: readonly string[];
  /** Client port of the first node. The other nodes use the following ports. Default: any free ports. */
  readonly port?: number | undefined;
  /** Additional or overriding properties for every node. */
  readonly overrides?: Readonly<Record<string, string>>;
  /** Parent of the cluster directory. Default: the system's temporary directory. */
  readonly parentDirectory?: string;
  /** For benchmarks: gives the nodes more memory and a fully optimizing JVM, which slows startup. */
  readonly isMeasured?: boolean;
  /** Default: the Kafka version in pom.xml. */
  readonly installation?: Installation;
}

/** A real Apache Kafka cluster in KRaft mode on 127.0.0.1, one process per node. It does not outlive this process. */
export class KafkaCluster extends KafkaAdministration {
  /** The users and ACLs of a secure cluster. */
  readonly users = new KafkaUsers(this, (credentials, nodeId) => this.canConnect(credentials, nodeId));
  private readonly nodes = new Map<number, KafkaNode>();
  private readonly paused = new Set<number>();
  private readonly proxies = new Map<number, FaultProxy>();

  private constructor(
    readonly clusterId: string,
    /** Holds all of the cluster's files. Removed by `close`. */
    readonly directory: string,
    readonly installation: Installation,
    private readonly watchdog: Watchdog,
    private readonly secured: KafkaSecurity | undefined,
  ) {
    super();
  }

  /** Starts an empty cluster and waits until every node sees all nodes: about 2 s for one node, 6 s for three. */
  static async start({
    nodes = 1,
    security = 'plaintext',
    hasFaultProxies = false,
    tlsListeners,
    port,
    overrides = {},
    parentDirectory = tmpdir(),
    isMeasured = false,
    installation: given,
  }: KafkaClusterOptions = {}): Promise<KafkaCluster> {
    if (hasFaultProxies && security !== 'plaintext')
      throw new Error('fault proxies cannot read encrypted traffic; omit the security option');
    const installation = given ?? (await findInstallation());
    const directory = await mkdtemp(join(await realpath(parentDirectory), 'mmmq-kafka-'));
    const watchdog = Watchdog.start(directory, installation.engine);
    let cluster: KafkaCluster | undefined;
    try {
      const secured = security === 'sasl-ssl' ? await KafkaSecurity.create(directory) : undefined;
      cluster = new KafkaCluster(newClusterId(), directory, installation, watchdog, secured);
      await cluster.format(await findPorts(nodes, hasFaultProxies, port, tlsListeners), overrides, isMeasured);
      await cluster.launch(cluster.nodeIds);
      if (secured !== undefined) await cluster.users.setPassword(secured.admin.username, secured.admin.password);
      return cluster;
    } catch (error) {
      await (cluster ?? watchdog).close();
      throw error;
    }
  }

  get nodeIds(): number[] {
    return [...this.nodes.keys()];
  }

  /** The client addresses of all nodes, including stopped ones. */
  get bootstrapServers(): string[] {
    return [...this.nodes.values()].map(({ ports }) => `127.0.0.1:${ports.clients}`);
  }

  /** The addresses of one of the `tlsListeners`. */
  serversOf(listener: string): string[] {
    return [...this.nodes.values()].map(({ ports }) => `127.0.0.1:${ports.tls.get(listener)}`);
  }

  /** Options for a `@platformatic/kafka` client. On a secure cluster it connects as the super user. */
  get clientOptions(): ClientOptions {
    return this.secured === undefined
      ? { bootstrapBrokers: this.bootstrapServers }
      : this.clientOptionsOf(this.secured.admin);
  }

  /** Options for a client that connects only through the fault proxies. */
  get proxiedClientOptions(): ClientOptions {
    const bootstrapBrokers = [...this.nodes.values()].flatMap(({ ports: { proxied } }) =>
      proxied === undefined ? [] : [`127.0.0.1:${proxied.proxy}`],
    );
    if (bootstrapBrokers.length === 0)
      throw new Error('this cluster has no fault proxies: start it with hasFaultProxies: true');
    return { bootstrapBrokers };
  }

  /** Returns the PID of a running node. */
  pidOf(nodeId: number): number {
    return this.node(nodeId).pid;
  }

  /** Returns the node's fault proxy, used by clients with `proxiedClientOptions`. */
  proxy(nodeId: number): FaultProxy {
    const proxy = this.proxies.get(nodeId);
    if (proxy === undefined)
      throw new Error(`node ${nodeId} has no fault proxy: start the cluster with hasFaultProxies: true`);
    return proxy;
  }

  /** Returns client options for another user of a secure cluster. */
  clientOptionsOf(credentials: Credentials): ClientOptions {
    return { bootstrapBrokers: this.bootstrapServers, ...this.security.clientOptions(credentials) };
  }

  /**
   * The certificate authority and super user of a secure cluster.
   * @throws {Error} if the cluster is plaintext
   */
  get security(): KafkaSecurity {
    if (this.secured === undefined) throw new Error("this cluster is plaintext: start it with security: 'sasl-ssl'");
    return this.secured;
  }

  /** Replaces the certificate of a node's client listener and restarts the node. */
  async replaceCertificate(nodeId: number, options: ClientCertificateOptions): Promise<void> {
    await this.security.replaceCertificate(nodeId, options);
    // A killed node could register again only after its session has expired.
    await this.stop(nodeId);
    await this.restart(nodeId);
  }

  /** Java client properties for connecting as the administrator. */
  get administratorProperties(): Record<string, string> {
    const servers = [...this.nodes.values()].map(({ ports }) => `127.0.0.1:${ports.internal}`);
    return { 'bootstrap.servers': servers.join(','), ...this.secured?.administratorProperties };
  }

  /** Runs a Java class with piped output. The process does not outlive the cluster. */
  spawnJava(className: string, options: Omit<ClassOptions, 'directory'>, args: readonly string[]): ChildProcess {
    const { directory, installation } = this;
    const java = installation.classArguments(className, { ...options, directory });
    return this.watchdog.spawn(installation.command, [...java, ...args], { cwd: directory, output: 'pipe' });
  }

  /** Kills nodes (SIGKILL). In a three-node cluster, a leader is replaced when its session expires after 3 s. */
  async kill(...nodeIds: number[]): Promise<void> {
    await this.end(nodeIds, 'SIGKILL');
  }

  /** Shuts nodes down (SIGTERM) after handing over leadership. Takes a few seconds. */
  async stop(...nodeIds: number[]): Promise<void> {
    await this.end(nodeIds, 'SIGTERM');
  }

  /** Pauses nodes (SIGSTOP). Connections stay open, but get no response until `resume`. */
  pause(...nodeIds: number[]): void {
    for (const id of nodeIds) {
      this.node(id).pause();
      this.paused.add(id);
    }
  }

  resume(...nodeIds: number[]): void {
    for (const id of nodeIds) {
      this.node(id).resume();
      this.paused.delete(id);
    }
  }

  /** Starts nodes and waits until they have rejoined and are in sync. Running nodes are killed first. */
  async restart(...nodeIds: number[]): Promise<void> {
    await this.kill(...nodeIds.filter((id) => this.node(id).isRunning));
    if (this.nodes.size === 1) for (const id of nodeIds) await this.node(id).configure(SHORT_BROKER_SESSION);
    await this.launch(nodeIds);
  }

  /**
   * Copies a node's log directory, or only the partitions of some topics, while the node is paused.
   * @returns a function that kills the node, puts the copy back and starts the node
   */
  async backUp(nodeId: number, topics?: readonly string[]): Promise<() => Promise<void>> {
    const { dataDirectory } = this.node(nodeId);
    const copy = await mkdtemp(join(this.directory, 'backup-'));
    const namesIn = async (directory: string): Promise<string[]> =>
      (await readdir(directory)).filter((name) => topics?.includes(name.replace(/-\d+$/, '')) ?? true);
    const copyAll = async (from: string, to: string): Promise<void> => {
      for (const name of await namesIn(from)) await cp(join(from, name), join(to, name), { recursive: true });
    };
    this.pause(nodeId);
    await copyAll(dataDirectory, copy).finally(() => this.resume(nodeId));
    return async () => {
      await this.kill(nodeId);
      for (const name of await namesIn(dataDirectory)) await rm(join(dataDirectory, name), { recursive: true });
      await copyAll(copy, dataDirectory);
      await this.restart(nodeId);
    };
  }

  /**
   * Adds node 2 to a plaintext cluster of one node. It is only a broker, and reaches the controller through a proxy.
   * @returns a function that cuts it off from the controller for good, while clients still reach it
   */
  async addRemoteBroker(): Promise<() => Promise<void>> {
    const first = this.node(1);
    const [ports, { controller: proxyPort }] = (await findPorts(2, false)) as [NodePorts, NodePorts];
    const proxy = await FaultProxy.start(proxyPort, first.ports.controller);
    this.proxies.set(2, proxy);
    const node = new KafkaNode(2, ports, this.directory, this.installation, this.watchdog, false);
    const common = { controllerPorts: new Map([[1, proxyPort]]), overrides: {} };
    const propertiesOf = ({ id, ports: own, dataDirectory }: KafkaNode): Record<string, string> =>
      nodeProperties({ ...common, id, ports: own, dataDirectory });
    // A broker follows the controller at its advertised address.
    const advertised = `${propertiesOf(first)['advertised.listeners']},CONTROLLER://127.0.0.1:${proxyPort}`;
    await first.configure({ 'advertised.listeners': advertised });
    const properties = propertiesOf(node);
    const listeners = properties['advertised.listeners'] as string;
    await node.configure({ ...properties, ...SHORT_BROKER_SESSION, 'process.roles': 'broker', listeners });
    await Promise.all([this.restart(1), node.format(this.clusterId)]);
    this.nodes.set(2, node);
    await this.launch([2]);
    return () => {
      // It no longer counts as running, because it would never report a change.
      this.paused.add(2);
      this.proxies.delete(2);
      return proxy.stop();
    };
  }

  /** Kills all nodes and removes their files. */
  async close(): Promise<void> {
    await Promise.all([this.watchdog.close(), ...[...this.proxies.values()].map((proxy) => proxy.stop())]);
  }

  override get runningNodeIds(): number[] {
    return this.nodeIds.filter((id) => this.node(id).isRunning && !this.paused.has(id));
  }

  protected override administrator(nodeId?: number): ClientOptions {
    const nodeIds = nodeId === undefined ? this.runningNodeIds : [nodeId];
    const bootstrapBrokers = nodeIds.map((id) => `127.0.0.1:${this.node(id).ports.internal}`);
    return { bootstrapBrokers, ...this.secured?.administratorOptions };
  }

  private async format(
    allPorts: readonly NodePorts[],
    overrides: Readonly<Record<string, string>>,
    isMeasured: boolean,
  ): Promise<void> {
    for (const [index, ports] of allPorts.entries()) {
      const id = index + 1;
      this.nodes.set(id, new KafkaNode(id, ports, this.directory, this.installation, this.watchdog, isMeasured));
      if (ports.proxied !== undefined)
        this.proxies.set(id, await FaultProxy.start(ports.proxied.proxy, ports.proxied.node));
    }
    const controllerPorts = new Map([...this.nodes.values()].map(({ id, ports }) => [id, ports.controller]));
    const format = async (node: KafkaNode): Promise<void> => {
      await this.secured?.createKeyStores(node.id);
      const { id, ports, dataDirectory } = node;
      const security = this.secured?.nodeProperties(id, [...ports.tls.keys()]);
      await node.configure(nodeProperties({ id, ports, controllerPorts, dataDirectory, security, overrides }));
      await node.format(this.clusterId);
    };
    await Promise.all([...this.nodes.values()].map(format));
  }

  private async launch(nodeIds: readonly number[]): Promise<void> {
    const nodes = nodeIds.map((id) => this.node(id));
    for (const node of nodes) node.launch();
    await Promise.all(nodes.map((node) => node.started()));
    await this.waitUntilInSync(READY_LIMIT_MS);
    await this.users.waitUntilUsersLoaded();
  }

  private async canConnect(credentials: Credentials, nodeId: number): Promise<boolean> {
    const admin = new Admin({
      clientId: 'kafka-cluster',
      ...this.clientOptionsOf(credentials),
      bootstrapBrokers: [`127.0.0.1:${this.node(nodeId).ports.clients}`],
      // This checks only the credentials, not the certificate.
      tls: { rejectUnauthorized: false },
      retries: 0,
    });
    try {
      await admin.metadata({ topics: [] });
      return true;
    } catch {
      return false;
    } finally {
      await admin.close();
    }
  }

  private async end(nodeIds: readonly number[], signal: 'SIGTERM' | 'SIGKILL'): Promise<void> {
    await Promise.all(
      nodeIds.map(async (id) => {
        await this.node(id).end(signal);
        this.paused.delete(id);
      }),
    );
  }

  private node(id: number): KafkaNode {
    const node = this.nodes.get(id);
    if (node === undefined) throw new Error(`unknown node ${id}; the nodes are ${this.nodeIds.join(', ')}`);
    return node;
  }
}

/** Returns 16 random bytes in Kafka's encoding. Kafka's tools would parse an id with a leading hyphen as an option. */
function newClusterId(): string {
  const id = randomBytes(16).toString('base64url');
  return id.startsWith('-') ? newClusterId() : id;
}

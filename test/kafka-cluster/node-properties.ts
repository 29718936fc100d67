import type { NodePorts } from './node-ports.js';

/** The settings of one node. */
export interface NodeSettings {
  readonly id: number;
  readonly ports: NodePorts;
  /** Controller port of every node, by node id. */
  readonly controllerPorts: ReadonlyMap<number, number>;
  readonly dataDirectory: string;
  /** Listener security properties of a secure cluster. */
  readonly security?: Readonly<Record<string, string>> | undefined;
  readonly overrides: Readonly<Record<string, string>>;
}

/** Replaces a killed leader in a third of the default time. A killed node can register again only after this time. */
export const SHORT_BROKER_SESSION = { 'broker.session.timeout.ms': '3000' };
/** No other node can take over from a single one, so it must not be fenced when a busy machine stalls it. */
const LONG_BROKER_SESSION = { 'broker.session.timeout.ms': '300000' };

/**
 * Returns the properties of a combined broker and controller. With three nodes, topics have three replicas, of which
 * two must be in sync.
 */
export function nodeProperties({
  id,
  ports,
  controllerPorts,
  dataDirectory,
  security,
  overrides,
}: NodeSettings): Record<string, string> {
  const nodes = controllerPorts.size;
  const minInSync = nodes === 1 ? 1 : 2;
  const [clients, nodesProtocol] = security === undefined ? ['PLAINTEXT', 'PLAINTEXT'] : ['SASL_SSL', 'SSL'];
  const listeners = [
    `CLIENTS://127.0.0.1:${ports.clients}`,
    `INTERNAL://127.0.0.1:${ports.internal}`,
    ...[...ports.tls].map(([name, port]) => `${name}://127.0.0.1:${port}`),
  ];
  const { proxied } = ports;
  const listening = [...listeners, ...(proxied === undefined ? [] : [`PROXIED://127.0.0.1:${proxied.node}`])];
  // Advertises the proxies to clients that connect through a proxy.
  const advertised = [...listeners, ...(proxied === undefined ? [] : [`PROXIED://127.0.0.1:${proxied.proxy}`])];
  return {
    'process.roles': 'broker,controller',
    'node.id': `${id}`,
    'controller.quorum.voters': [...controllerPorts].map(([voter, port]) => `${voter}@127.0.0.1:${port}`).join(','),
    'controller.listener.names': 'CONTROLLER',
    listeners: [...listening, `CONTROLLER://127.0.0.1:${ports.controller}`].join(','),
    'advertised.listeners': advertised.join(','),
    'listener.security.protocol.map': [
      `CLIENTS:${clients}`,
      `INTERNAL:${nodesProtocol}`,
      `CONTROLLER:${nodesProtocol}`,
      'PROXIED:PLAINTEXT',
      ...[...ports.tls.keys()].map((name) => `${name}:SSL`),
    ].join(','),
    'inter.broker.listener.name': 'INTERNAL',
    'log.dirs': dataDirectory,
    'auto.create.topics.enable': 'false',
    'default.replication.factor': `${nodes}`,
    'min.insync.replicas': `${minInSync}`,
    'offsets.topic.replication.factor': `${nodes}`,
    'offsets.topic.num.partitions': '1',
    'transaction.state.log.replication.factor': `${nodes}`,
    'transaction.state.log.min.isr': `${minInSync}`,
    'transaction.state.log.num.partitions': '1',
    'group.initial.rebalance.delay.ms': '0',
    'log.cleaner.dedupe.buffer.size': '4194304',
    ...(nodes === 1 ? LONG_BROKER_SESSION : SHORT_BROKER_SESSION),
    'broker.heartbeat.interval.ms': '500',
    ...security,
    ...overrides,
  };
}

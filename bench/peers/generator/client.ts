/** A server and the client to measure it with. Passed to the generator as JSON. */
export interface Endpoint {
  readonly client: ClientName;
  readonly port: number;
  /** The root of the process tree whose CPU time is measured. */
  readonly pid: number;
  /** For systems in which syncing is a setting of the queue or topic. */
  readonly isSynced: boolean;
  /** Broker only: the port that its dispatcher delivers to. */
  readonly consumerPort?: number;
  /** Broker only: further nodes. Publishes go to all nodes in turn. */
  readonly otherPorts?: readonly number[];
  /** Further process trees whose CPU time is added. */
  readonly otherPids?: readonly number[];
  /** For a broker in the generator's own process: where it may store its data. */
  readonly directory?: string;
  readonly handling?: Handling;
}

/** How a consumer handles messages concurrently. */
export interface Handling {
  readonly concurrency: number;
  readonly handlerMs: number;
  /** The number of messages that wait for a key whose handler always fails. */
  readonly failingBacklog?: number;
  /** Whether one more message is published for every nine, which fails and then waits {@link RETRY_WAIT_MS}. */
  readonly hasOutage?: boolean;
}

export const RETRY_WAIT_MS = 300_000;

/** The healthy messages that a failing one accompanies. */
export function everyNinth(numbers: readonly number[], { hasOutage }: Handling): number[] {
  return hasOutage === true ? numbers.filter((number) => number % 9 === 0) : [];
}

export type ClientName =
  | 'broker'
  | 'keyed'
  | 'local'
  | 'producer'
  | 'redis-streams'
  | 'nats'
  | 'rabbitmq'
  | 'postgresql'
  | 'pg-boss'
  | 'bullmq'
  | 'kafka-producer'
  | 'kafka';

/**
 * Adapter for a peer's client library. Each new client starts with an empty stream, queue, table or topic. Every
 * failure rejects or ends the process.
 */
export interface Client {
  /** Publishes one message. Resolves when the peer has acknowledged it. */
  publish(number: number): Promise<unknown>;
  /** Publishes several messages in the peer's most efficient way. Resolves when all are acknowledged. */
  publishMany(numbers: readonly number[]): Promise<unknown>;
  /**
   * Consumes messages and reports the numbers of those whose ACK is committed. Missing if deliveries are not measured.
   */
  consume?(committed: Committed): Promise<void>;
  /** Deletes all messages and waits for the peer's background work, so that none is left for later. */
  remove(): Promise<void>;
}

export type Committed = (numbers: readonly number[]) => void;

/** `concurrency` is the number of publishes or batches in flight. A client may use it to size its pool. */
export type ConnectTo = (endpoint: Endpoint, concurrency: number) => Promise<Client>;

import type { NodeProcessOptions } from '../support/node-process.js';

/** An engine's part of the fault suite. */
export interface ClusterEngine {
  readonly name: string;
  /** Starts a server with an empty store. */
  start(): Promise<ClusterStore>;
}

export interface ClusterStore {
  /** What connects node 0, 1 or 2 to the store. A takeover should take a few seconds. */
  settingsOf(node: number): NodeSettings;
  /**
   * Stops all bytes between one node and the store, without closing a connection.
   * @returns a function that ends the cut, after which the held bytes arrive late
   */
  cut(node: number): Promise<() => void | Promise<void>>;
  /** Kills the database or a Kafka broker, and starts it again. */
  restart(): Promise<void>;
  stop(): Promise<void>;
}

export interface NodeSettings extends Pick<NodeProcessOptions, 'env' | 'nodeArguments'> {
  /** Settings below `mmmq`, spelled as in the settings file. */
  readonly mmmq?: Readonly<Record<string, unknown>>;
}

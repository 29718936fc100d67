import type { BrokerAddress, KafkaProtocol } from './kafka-protocol.port.js';
import type { WireReader, WireWriter } from './wire.js';

/** One request and the reader of its response, in a version without tagged fields. */
export interface KafkaRequest<T> {
  readonly name: string;
  readonly key: number;
  readonly version: number;
  write(body: WireWriter): WireWriter;
  /** Returns error codes as data. It throws only for a malformed response. */
  read(body: WireReader): T;
}

export interface SendOptions {
  /** Any reachable broker by default. */
  readonly to?: BrokerAddress | undefined;
  /** How long the broker may hold the request on purpose. It is added to the request timeout. */
  readonly holdMs?: number | undefined;
  /** Fails a request to a given broker early. */
  readonly signal?: AbortSignal | undefined;
}

/** The producer's connections, open to the requests of readers, group members and administration. */
export interface KafkaTransport extends KafkaProtocol {
  /**
   * Sends the request once, on a connection that carries nothing else meanwhile.
   * @throws {KafkaRequestError}
   */
  send<T>(request: KafkaRequest<T>, options?: SendOptions): Promise<T>;
}

/** A closed loop: each client sends its next publish when it has the previous response. */
export interface Workload {
  readonly clients: number;
  /** The size of a request body. */
  readonly messageBytes: number;
  /** Number of topics, used round-robin. */
  readonly topics: number;
  /** Messages per NDJSON request to `/messages/batch`. Default: a single message, for `/messages`. */
  readonly messagesPerRequest?: number;
  /** Gives each message a unique id. Only for single messages. */
  readonly withIds?: boolean;
  /** The value of the `authorization` header. Default: none. */
  readonly authorization?: string;
}

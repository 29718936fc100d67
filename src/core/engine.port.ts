import type { MmmqError } from './mmmq.error.js';
import type { Payload } from './payload.js';

/**
 * The Nest token of the application's {@link Engine}. It is defined with the port so that engines do not depend on
 * their users.
 */
export const ENGINE = Symbol('mmmq.engine');

/**
 * The storage port. Publishing and dispatching use only this interface, so another log can replace the segment files.
 * It assumes neither a single process nor a single machine.
 */
export interface Engine {
  /**
   * Opens and recovers the log.
   * @returns the existing topics, sorted by name
   * @throws {MmmqError} LOCKED or CORRUPT, with nothing changed; IO, after which startup can be retried once the disk
   *   works
   */
  open(): Promise<readonly TopicLog[]>;
  /**
   * Durably creates a topic, or completes a creation that a crash interrupted. Never called concurrently for one topic.
   */
  create(topic: string): Promise<TopicLog>;
  /** The reasons why publishes are currently rejected, for operators. Empty if healthy. */
  problems(): Promise<readonly EngineProblem[]>;
  /** Waits for work in progress, then releases all resources. Idempotent. */
  close(): Promise<void>;
}

export interface EngineProblem {
  /** Omitted if the problem affects all topics. */
  readonly topic?: string;
  readonly reason: string;
}

/** A topic's durable, append-only log and each dispatcher's offset in it. */
export interface TopicLog {
  readonly topic: string;
  /**
   * The number of readable messages, at offsets 0 to count-1. It never decreases, and a readable entry never changes.
   */
  readonly nextOffset: number;
  /**
   * Appends in order. There is one writer and calls never overlap. Never throws: the outcome reports what was stored.
   * @param payloads non-empty, each at most slightly over 8 MiB; they must not change until the promise resolves
   */
  append(payloads: readonly Payload[]): Promise<AppendOutcome>;
  /**
   * Reads from an offset without locking, never past `count`.
   * @returns consecutive entries from `offset`: at least one if `offset < count`, otherwise none
   * @throws {MmmqError} IO: the entry could not be read, so retry
   */
  read(offset: number, limits: ReadLimits): Promise<readonly LogEntry[]>;
  /** The first offset of the longest log tail within `maxCount` messages and `maxBytes` log bytes. */
  tailOffset(maxCount: number, maxBytes: number): Promise<number>;
  /**
   * Calls the listener after each increase of `count`.
   * @returns a function that unsubscribes
   */
  onArrival(listener: () => void): () => void;
  /** The next offset for the dispatcher to read. A new dispatcher starts at 0, which is durable when this resolves. */
  committed(dispatcher: string): Promise<number>;
  /** Durably sets the dispatcher's offset. If it throws, the caller must assume no progress and may retry. */
  commit(dispatcher: string, nextOffset: number): Promise<void>;
}

export interface ReadLimits {
  readonly maxCount: number;
  /** Payload bytes. The first entry is returned whole even if it is larger. */
  readonly maxBytes: number;
}

/** A log entry: its checksum-verified bytes, or a description of its corruption. */
export type LogEntry =
  | { readonly offset: number; readonly payload: Buffer; readonly corruption?: undefined }
  | { readonly offset: number; readonly payload?: undefined; readonly corruption: string };

/**
 * The payloads at `offsets` are durable and visible, in call order. If `failure` is set, the rest are not acknowledged.
 * Its code is DISK_FULL, APPEND_FAILED, TOPIC_REFUSING, CLOSED, or LOCKED if another process may now own the data
 * directory.
 */
export interface AppendOutcome {
  readonly offsets: readonly number[];
  readonly failure?: MmmqError;
}

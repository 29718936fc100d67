import type { AppendOptions, AppendOutcome, TopicLog } from './engine.port.js';
import type { Payload } from './payload.js';

/** The log `@queues`, wherever it is stored. */
export interface QueueLog extends Pick<TopicLog, 'firstOffset' | 'nextOffset' | 'usage' | 'read' | 'trim'> {
  /**
   * Like `TopicLog.append`, but only if the log ends at `offset`. Records refer to each other by offset, and describe
   * changes to the state that the writer has seen. Otherwise nothing is stored, and the failure's code is CONFLICT.
   */
  appendAt(offset: number, payloads: readonly Payload[], options: AppendOptions): Promise<AppendOutcome>;
  /** Undefined if the storage cannot tell. */
  freeBytes(): Promise<number | undefined>;
  close(): Promise<void>;
  /** Present if other nodes write to the log too. An append then stores all its payloads or none. */
  readonly shared?: SharedLog;
}

/** What a store needs to work beside others. Only one of `refresh`, `settle` and `appendAt` may be in flight. */
export interface SharedLog {
  /** Changes when a refresh finds that the log has lost entries that this node has seen. */
  readonly history: number;
  /** Whether an append needs a turn, which a refresh waits for. */
  readonly isContended: boolean;
  /** Whether the last append has failed in a way that leaves its result unknown. */
  readonly isInDoubt: boolean;
  readonly nodes: {
    /** Replaces this node's list of clients. Never rejects. */
    announce(clients: readonly unknown[]): Promise<void>;
    /** The clients of the other nodes. */
    others(): Promise<unknown[]>;
  };
  /** The time by the one clock that all nodes share. */
  nowMs(): number;
  /** Brings the offsets up to date. */
  refresh(willAppend: boolean): Promise<void>;
  /** Gives up a turn that no append has used. */
  endTurn(): void;
  /**
   * Makes sure that the append in doubt cannot be stored later, if need be by appending the filler.
   * @returns whether it was stored, or undefined if its place has been trimmed
   */
  settle(filler: Payload): Promise<boolean | undefined>;
  /** Calls `check` whenever another node may have appended, one call at a time, until the log closes. */
  follow(check: () => Promise<void>): void;
}

export interface QueueLogger {
  warn(message: string): void;
  error(message: string): void;
}

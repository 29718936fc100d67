import {
  bytesOf,
  ENTRY_HEADER_BYTES,
  ErrorCode,
  MmmqError,
  type AppendOutcome,
  type Engine,
  type EngineProblem,
  type LogEntry,
  type Payload,
  type ReadLimits,
  type TopicLog,
} from '../core/index.js';

/** Fault hooks. Each runs before its operation and injects a fault by throwing or waiting. */
interface MemoryEngineFaults {
  open?: () => void | Promise<void>;
  create?: (topic: string) => void | Promise<void>;
  /** Returns how many payloads are still stored, and the failure for the rest. */
  append?: (topic: string, payloads: readonly Buffer[]) => AppendFault | undefined | Promise<AppendFault | undefined>;
  read?: (topic: string, offset: number) => void | Promise<void>;
  commit?: (topic: string, dispatcher: string, nextOffset: number) => void | Promise<void>;
  close?: () => void | Promise<void>;
}

interface AppendFault {
  readonly stored: number;
  readonly failure: MmmqError;
}

/**
 * An in-memory engine for tests that do not involve files. It can delay or fail any operation, corrupt entries and
 * report problems. `restarted()` returns the logs as a new process would find them.
 */
export class MemoryEngine implements Engine {
  readonly faults: MemoryEngineFaults = {};
  reported: EngineProblem[] = [];
  isClosed = false;

  constructor(readonly logs: Map<string, MemoryTopicLog> = new Map<string, MemoryTopicLog>()) {}

  /** Adds a log that exists before startup. */
  withTopic(topic: string, payloads: readonly Buffer[] = []): MemoryTopicLog {
    const log = new MemoryTopicLog(topic, this);
    log.payloads.push(...payloads);
    this.logs.set(topic, log);
    return log;
  }

  restarted(): MemoryEngine {
    const engine = new MemoryEngine();
    for (const log of this.logs.values()) engine.logs.set(log.topic, log.movedTo(engine));
    return engine;
  }

  async open(): Promise<readonly TopicLog[]> {
    await this.faults.open?.();
    return [...this.logs.values()].sort((a, b) => (a.topic < b.topic ? -1 : 1));
  }

  async create(topic: string): Promise<TopicLog> {
    await this.faults.create?.(topic);
    return this.withTopic(topic);
  }

  async problems(): Promise<readonly EngineProblem[]> {
    return this.reported;
  }

  async close(): Promise<void> {
    await this.faults.close?.();
    this.isClosed = true;
  }
}

export class MemoryTopicLog implements TopicLog {
  readonly payloads: Buffer[] = [];
  readonly corrupt = new Set<number>();
  readonly positions = new Map<string, number>();
  /** The payloads of each `append` call, which show what shared a group commit. */
  readonly passes: (readonly Buffer[])[] = [];
  readonly #listeners = new Set<() => void>();

  constructor(
    readonly topic: string,
    private readonly engine: MemoryEngine,
  ) {}

  get nextOffset(): number {
    return this.payloads.length;
  }

  movedTo(engine: MemoryEngine): MemoryTopicLog {
    const log = new MemoryTopicLog(this.topic, engine);
    log.payloads.push(...this.payloads);
    for (const offset of this.corrupt) log.corrupt.add(offset);
    for (const [dispatcher, offset] of this.positions) log.positions.set(dispatcher, offset);
    return log;
  }

  async append(given: readonly Payload[]): Promise<AppendOutcome> {
    const payloads = given.map(bytesOf);
    this.passes.push(payloads);
    const fault = await this.engine.faults.append?.(this.topic, payloads);
    if (this.engine.isClosed) return { offsets: [], failure: new MmmqError(ErrorCode.CLOSED, 'the engine is closed') };
    const first = this.payloads.length;
    this.payloads.push(...payloads.slice(0, fault?.stored));
    const offsets = Array.from({ length: this.payloads.length - first }, (_, index) => first + index);
    if (offsets.length > 0) for (const listener of this.#listeners) listener();
    return fault === undefined ? { offsets } : { offsets, failure: fault.failure };
  }

  async read(offset: number, limits: ReadLimits): Promise<readonly LogEntry[]> {
    const { nextOffset: count } = this;
    await this.engine.faults.read?.(this.topic, offset);
    const entries: LogEntry[] = [];
    let bytes = 0;
    for (let next = offset; next < count && entries.length < limits.maxCount; next += 1) {
      const payload = this.payloads[next] as Buffer;
      bytes += payload.length;
      if (entries.length > 0 && bytes > limits.maxBytes) break;
      entries.push(
        this.corrupt.has(next) ? { offset: next, corruption: 'checksum mismatch' } : { offset: next, payload },
      );
    }
    return entries;
  }

  async tailOffset(maxCount: number, maxBytes: number): Promise<number> {
    let offset = this.nextOffset;
    let bytes = 0;
    while (offset > 0 && this.nextOffset - offset < maxCount) {
      bytes += ENTRY_HEADER_BYTES + (this.payloads[offset - 1] as Buffer).length;
      if (bytes > maxBytes) break;
      offset -= 1;
    }
    return offset;
  }

  onArrival(listener: () => void): () => void {
    this.#listeners.add(listener);
    return () => this.#listeners.delete(listener);
  }

  async committed(dispatcher: string): Promise<number> {
    const offset = this.positions.get(dispatcher) ?? 0;
    this.positions.set(dispatcher, offset);
    return offset;
  }

  async commit(dispatcher: string, nextOffset: number): Promise<void> {
    await this.engine.faults.commit?.(this.topic, dispatcher, nextOffset);
    this.positions.set(dispatcher, nextOffset);
  }
}

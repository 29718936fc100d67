import { setImmediate } from 'node:timers/promises';
import type { WaitSignal } from '../../common/async/index.js';
import { type Engine, ErrorCode, MmmqError } from '../../core/index.js';
import { type Journal, READ_LIMITS } from './journal.js';

export interface CompactionOptions {
  readonly engine: Pick<Engine, 'freeBytes'>;
  /** Less garbage than this is left in the log. */
  readonly minBytes: number;
  /** What the live records are, in the plural, for error messages. */
  readonly contents: string;
}

/**
 * Reclaims a journal's space during one term of its leader. It copies the live records to the end of the log, and trims
 * what precedes the copies. Other writes continue meanwhile.
 */
export class Compaction {
  #hasTrimmed = false;

  constructor(
    private readonly journal: Journal,
    private readonly options: CompactionOptions,
  ) {}

  /** Also true until a run has succeeded, because a crash or a failure may have come between a round and its trim. */
  get isDue(): boolean {
    return !this.#hasTrimmed || this.#isHalfGarbage();
  }

  /** Calls must not overlap. */
  async run(stop: WaitSignal): Promise<void> {
    const { journal } = this;
    this.#hasTrimmed = false;
    await journal.sync();
    await this.#trim();
    if (this.#isHalfGarbage()) {
      const { state } = journal;
      const freeBytes = await this.options.engine.freeBytes();
      this.#assertSpace(state.copyBytes, freeBytes);
      await this.#runRound(stop);
    }
    this.#hasTrimmed = true;
  }

  /** Each byte is thus copied once per byte freed, at most. */
  #isHalfGarbage(): boolean {
    const { state } = this.journal;
    return state.garbageBytes >= Math.max(this.options.minBytes, state.liveBytes);
  }

  /** A round that runs out of space frees nothing, and would leave a full disk to every topic. */
  #assertSpace(neededBytes: number, freeBytes: number = Infinity): void {
    if (neededBytes <= freeBytes) return;
    throw new MmmqError(
      ErrorCode.DISK_FULL,
      `copying the ${this.options.contents} needs ${neededBytes} bytes, but ${freeBytes} are free; add disk space`,
    );
  }

  /** An interrupted round is not resumed, so no record is copied twice within one. */
  async #runRound(stop: WaitSignal): Promise<void> {
    const { journal } = this;
    const { log } = journal;
    const { offset: round } = await journal.write({ kind: 'compact' });
    for (let next = log.firstOffset; next < round && journal.state.liveBytes > 0;) {
      const entries = await log.read(next, { ...READ_LIMITS, maxCount: Math.min(READ_LIMITS.maxCount, round - next) });
      next += entries.length;
      if (stop.aborted || journal.state.round !== round) return;
      const copies = entries.flatMap(({ payload, offset }) =>
        payload === undefined ? [] : journal.state.copyOf(payload, offset, round),
      );
      const { failure } = copies.length === 0 ? { failure: undefined } : await journal.append(copies);
      if (failure !== undefined) throw failure;
      await setImmediate();
    }
    await journal.write({ kind: 'compacted', round });
    await this.#trim();
  }

  async #trim(): Promise<void> {
    const { log, state } = this.journal;
    if (state.compactedTo <= log.firstOffset) return;
    await log.trim(state.liveBytes === 0 ? state.nextOffset : state.compactedTo);
  }
}

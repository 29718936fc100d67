import { conflictError, isTrimmed, type QueueLog, type QueueLogger, QUEUES_LOG } from '../../../core/index.js';
import type { Change } from '../state/index.js';
import { FILLER } from './record.codec.js';
import { Replay } from './replay.js';

/** Each start means that another node has trimmed the log faster than this one could read it. */
const MAX_STARTS = 10;

/** An append to a shared log that has failed, and may have been stored all the same. */
export interface Doubt {
  readonly failure: Error;
  /** Set by the next catch-up that succeeds. It stays undefined if the log has been trimmed since. */
  isStored?: boolean | undefined;
}

/** `rebuilt` is a new state. `restored` is one of a log that has lost what this store had seen. */
export type Followed = 'followed' | 'rebuilt' | 'restored';

export interface LogFollowerOptions {
  readonly log: QueueLog;
  readonly logger: QueueLogger;
  /** Called before a change that was read from the log is applied. `isNew` is false while a state is built. */
  onRead(change: Change, isNew: boolean): void;
  onFollowed(outcome: Followed): void;
}

/** Keeps the state in step with what failed appends and other writers have left in the log. */
export class LogFollower {
  replay: Replay;
  /** Whether the last attempt to reach the log has failed. */
  hasFailed = false;
  #history: number | undefined;
  #doubt: Doubt | undefined;
  /** Whether the last step has asked for the log's end, so that the next need not. */
  #isRefreshed = false;

  constructor(private readonly options: LogFollowerOptions) {
    this.replay = new Replay(options.log, options.logger);
  }

  /** Builds a new state from the whole log. */
  async rebuild(): Promise<void> {
    const { log, logger, onRead } = this.options;
    for (let starts = 1; ; starts += 1) {
      const [replay, history] = [new Replay(log, logger), log.shared?.history];
      try {
        await replay.readOn((change) => onRead(change, false));
      } catch (error) {
        if (isTrimmed(error) && starts < MAX_STARTS) continue;
        throw error;
      }
      [this.replay, this.#history] = [replay, history];
      return;
    }
  }

  /** Call it after a failed append. @returns undefined if the append has certainly not been stored */
  doubt(failure: Error): Doubt | undefined {
    return this.options.log.shared?.isInDoubt === true ? (this.#doubt = { failure }) : undefined;
  }

  /**
   * Checks that no other node has written since the state was last brought up to date.
   * @param mustAsk if false, it goes by what is known
   * @throws {MmmqError} CONFLICT, or the failure of the storage
   */
  async confirm(mustAsk: boolean): Promise<void> {
    const { log } = this.options;
    if (mustAsk) {
      await log.shared?.refresh(false);
      this.hasFailed = false;
    }
    if (log.nextOffset === this.replay.nextOffset && log.shared?.history === this.#history) return;
    this.#isRefreshed = mustAsk;
    throw conflictError(QUEUES_LOG);
  }

  /** Whether {@link catchUp} will ask for the log's end. Calls that were made before it then see all acknowledged. */
  willAsk(willAppend: boolean): boolean {
    return !this.#isRefreshed || (willAppend && this.options.log.shared?.isContended === true);
  }

  /** The state must hold no change that is not in the log. */
  async catchUp(willAppend: boolean): Promise<void> {
    const { log, onRead, onFollowed } = this.options;
    const { shared } = log;
    const [{ replay }, { group }, history] = [this, this.replay, this.#history];
    const mustAsk = this.willAsk(willAppend);
    this.#isRefreshed = false;
    try {
      if (this.#doubt !== undefined) this.#doubt.isStored = await shared?.settle(FILLER);
      this.#doubt = undefined;
      if (shared !== undefined && mustAsk) await shared.refresh(willAppend);
      if (shared?.history !== history) await this.rebuild();
      else
        await replay
          .readOn((change) => onRead(change, true))
          .catch((error: unknown) => (isTrimmed(error) ? this.rebuild() : Promise.reject(error)));
      this.hasFailed = false;
    } catch (error) {
      this.hasFailed = true;
      throw error;
    } finally {
      if (this.replay !== replay) onFollowed(this.#history === history ? 'rebuilt' : 'restored');
      else if (replay.group !== group) onFollowed('followed');
    }
  }
}

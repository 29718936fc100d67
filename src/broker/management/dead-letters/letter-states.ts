import type { DeadLetterState } from '../../../admin-api/index.js';
import { Semaphore } from '../../../common/async/index.js';
import { ErrorCode, MmmqError, type ControlStore } from '../../../core/index.js';

/** Offsets from the first number up to the second, exclusive. */
export type OffsetRange = readonly [from: number, to: number];

/** The offsets that share one key of the control store. Changing it would misread stored keys. */
export const CHUNK_OFFSETS = 4096;

export const LETTER_STATES_PREFIX = 'dead-letters/';

/** A state's index is its value in memory, and its first letter is its stored form. */
const STATES: readonly DeadLetterState[] = ['open', 'redriven', 'discarded'];
const STORED_STATES = 'ord';
const OPEN = 0;

interface Chunk {
  readonly states: Uint8Array;
  resolved: number;
}

/**
 * Which of one dispatcher's dead letters are resolved. Every other offset is open.
 *
 * The key `dead-letters/<dispatcher>/<n>` holds the states of the nth 4,096 offsets as runs. `"r3o1d20"` means three
 * redriven letters, one open and twenty discarded. A million resolved letters take 245 keys of a few bytes each, and no
 * value exceeds 8 KiB.
 */
export class LetterStates {
  private readonly chunks = new Map<number, Chunk>();
  private readonly unsaved = new Set<number>();
  private readonly prefix: string;
  private readonly saving = new Semaphore(1);

  /** @throws {MmmqError} CORRUPT if a stored value is invalid */
  constructor(
    private readonly control: ControlStore,
    dispatcher: string,
  ) {
    this.prefix = `${LETTER_STATES_PREFIX}${dispatcher}/`;
    for (const { key, value } of control.entries(this.prefix))
      this.chunks.set(Number(key.slice(this.prefix.length)), decoded(key, value));
  }

  stateOf(offset: number): DeadLetterState {
    return STATES[this.chunks.get(chunkOf(offset))?.states[offset % CHUNK_OFFSETS] ?? OPEN] as DeadLetterState;
  }

  /** The first offset from `from` on that has the state, or `to` if there is none below it. */
  next(state: DeadLetterState, from: number, to: number): number {
    const wanted = STATES.indexOf(state);
    for (let offset = from; offset < to;) {
      const start = chunkOf(offset) * CHUNK_OFFSETS;
      const chunk = this.chunks.get(chunkOf(offset));
      if (chunk === undefined && wanted === OPEN) return offset;
      const index = chunk?.states.indexOf(wanted, offset - start) ?? -1;
      if (index >= 0) return Math.min(start + index, to);
      offset = start + CHUNK_OFFSETS;
    }
    return to;
  }

  countOpen(from: number, to: number): number {
    if (from >= to) return 0;
    let open = to - from;
    for (let index = chunkOf(from); index * CHUNK_OFFSETS < to; index += 1) {
      const chunk = this.chunks.get(index);
      if (chunk === undefined) continue;
      const start = index * CHUNK_OFFSETS;
      const part = chunk.states.subarray(Math.max(0, from - start), to - start);
      open -= part.length === CHUNK_OFFSETS ? chunk.resolved : countResolved(part);
    }
    return open;
  }

  /** Changes the states in memory. They are durable after {@link save}. */
  set(state: DeadLetterState, ranges: readonly OffsetRange[]): void {
    const value = STATES.indexOf(state);
    for (const [from, to] of ranges) {
      for (let offset = from; offset < to; offset += 1) {
        const index = chunkOf(offset);
        const chunk = this.chunks.get(index) ?? { states: new Uint8Array(CHUNK_OFFSETS), resolved: 0 };
        const old = chunk.states[offset % CHUNK_OFFSETS];
        if (old === value) continue;
        chunk.states[offset % CHUNK_OFFSETS] = value;
        chunk.resolved += Number(value !== OPEN) - Number(old !== OPEN);
        this.chunks.set(index, chunk);
        this.unsaved.add(index);
      }
    }
  }

  /**
   * Forgets offsets that the topic does not have. Those below `first` were deleted. Those from `next` on were lost in a
   * repair or restore, and their states would hide the new letters that reuse them.
   */
  keepOnly(first: number, next: number): void {
    for (const index of this.chunks.keys()) {
      const start = index * CHUNK_OFFSETS;
      const end = start + CHUNK_OFFSETS;
      if (Math.min(end, next) <= Math.max(start, first)) {
        this.chunks.delete(index);
        this.unsaved.add(index);
      } else if (end > next) this.set('open', [[next, end]]);
    }
  }

  /** Resolves when all earlier changes are durable. It can be retried. */
  save(): Promise<void> {
    return this.saving.run(async () => {
      const indexes = [...this.unsaved];
      this.unsaved.clear();
      try {
        await Promise.all(indexes.map((index) => this.put(index)));
      } catch (error) {
        for (const index of indexes) this.unsaved.add(index);
        throw error;
      }
    });
  }

  private put(index: number): Promise<number> {
    const chunk = this.chunks.get(index);
    return this.control.put(`${this.prefix}${index}`, chunk && encoded(chunk));
  }
}

export function chunkOf(offset: number): number {
  return Math.floor(offset / CHUNK_OFFSETS);
}

function countResolved(states: Uint8Array): number {
  let count = 0;
  for (const state of states) if (state !== OPEN) count += 1;
  return count;
}

function encoded({ states }: Chunk): string {
  let text = '';
  for (let start = 0, end = 1; start < CHUNK_OFFSETS; end += 1) {
    if (states[end] === states[start]) continue;
    text += `${STORED_STATES[states[start] as number]}${end - start}`;
    start = end;
  }
  return text;
}

function decoded(key: string, value: unknown): Chunk {
  const states = new Uint8Array(CHUNK_OFFSETS);
  let end = 0;
  for (const [run] of String(value).matchAll(/[ord]\d+/g)) {
    const start = end;
    end += Number(run.slice(1));
    states.fill(STORED_STATES.indexOf(run.charAt(0)), start, end);
  }
  if (end === CHUNK_OFFSETS) return { states, resolved: countResolved(states) };
  throw new MmmqError(ErrorCode.CORRUPT, `the control record ${key} is invalid; a newer version may have written it`);
}

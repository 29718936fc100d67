import type { Database } from '../database.js';
import type { Statement } from '../pipeline.js';

/** A node that dies or freezes during its turn delays the others for so long. */
const TURN_MS = { min: 100, max: 3_000 };
/** A turn is this many times as long as the last one needed. */
const HEADROOM = 3;
/** One lost append is no reason to line up: idle workers on all nodes ask for the same new job. */
const LOSSES_BEFORE_TURNS = 2;
/** Equals no turn. */
const NO_TURN = '-1';

/**
 * Keeps a node from starving. The node that has just appended needs no read before its next append, so it would win
 * again and again. Nodes that keep losing therefore take turns. A turn is only a short reservation: correctness rests
 * on the append's condition alone.
 */
export class Turns {
  private losses = 0;
  private turnMs = TURN_MS.min;
  private held: { readonly turn: string; readonly sinceMs: number } | undefined;

  constructor(private readonly database: Database) {}

  /** Whether an append without a turn is likely to lose. */
  get areNeeded(): boolean {
    return this.losses >= LOSSES_BEFORE_TURNS;
  }

  /** Its one row is the turn. */
  get request(): Statement {
    return { text: 'SELECT await_queue_turn($1)', values: [this.turnMs], isReturned: true };
  }

  /** @param hasNews whether another node has appended since this one last looked */
  begin(turn: string, hasNews: boolean): void {
    this.held = { turn, sinceMs: performance.now() };
    if (!hasNews) this.losses = 0;
  }

  /** @returns the turn for an append, which ends it */
  use(): string {
    const { held } = this;
    this.held = undefined;
    return held?.turn ?? NO_TURN;
  }

  /** Lets the next node go on, if the turn was not used. */
  release(): void {
    if (this.held === undefined) return;
    this.losses = 0;
    this.database.query('SELECT end_queue_turn($1)', [this.use()]).catch(() => undefined);
  }

  /** @returns a function that takes the outcome of the append that starts now */
  attempt(): (outcome: 'stored' | 'lost' | 'turn-taken') => void {
    const sinceMs = this.held?.sinceMs;
    return (outcome) => {
      if (sinceMs !== undefined) {
        const neededMs = Math.ceil(HEADROOM * (performance.now() - sinceMs));
        this.turnMs = Math.min(TURN_MS.max, Math.max(TURN_MS.min, neededMs));
      }
      if (outcome !== 'stored') this.losses += outcome === 'lost' ? 1 : LOSSES_BEFORE_TURNS;
      else if (sinceMs === undefined) this.losses = 0;
    };
  }
}

/** New checkpoints for some topics, from a seek or a start position. */
export interface Move {
  readonly id: string;
  /** The next offset to deliver, by topic. */
  readonly offsets: ReadonlyMap<string, number>;
}

/** What operators have asked of a dispatcher. It is durable, and each worker follows it for its topic. */
export interface Directives {
  readonly isPaused: boolean;
  /** Nothing is delivered until a move is finished everywhere. That makes it safe to repeat after a crash. */
  readonly move: Move | undefined;
  /** The offset to dead-letter unsent, by topic. It applies only while it is the next one to deliver. */
  readonly skips: ReadonlyMap<string, number>;
  /** Changes whenever an operator makes the dispatcher go over messages again: by a seek, or by forgetting it. */
  readonly pass?: string;
}

export const NO_DIRECTIVES: Directives = { isPaused: false, move: undefined, skips: new Map() };

/** Whether the directives forbid sending. */
export function isHalted({ isPaused, move }: Directives): boolean {
  return isPaused || move !== undefined;
}

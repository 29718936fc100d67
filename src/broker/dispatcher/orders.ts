/** New checkpoints for some topics, from a seek or a start position. */
export interface Move {
  readonly id: string;
  /** The next offset to deliver, by topic. */
  readonly offsets: ReadonlyMap<string, number>;
}

/** What operators have asked of a dispatcher. The orders are durable, and each worker follows them for its topic. */
export interface Orders {
  readonly isPaused: boolean;
  /** Nothing is delivered until a move is finished everywhere. That makes it safe to repeat after a crash. */
  readonly move: Move | undefined;
  /** The offset to dead-letter unsent, by topic. It applies only while it is the next one to deliver. */
  readonly skips: ReadonlyMap<string, number>;
  /** Changes whenever an operator makes the dispatcher go over messages again: by a seek, or by forgetting it. */
  readonly pass?: string;
}

export const NO_ORDERS: Orders = { isPaused: false, move: undefined, skips: new Map() };

/** Whether the orders forbid sending. */
export function isHalted({ isPaused, move }: Orders): boolean {
  return isPaused || move !== undefined;
}

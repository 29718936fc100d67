/** A Buffer is sent in binary format, and anything else as text. */
export type Value = string | number | Buffer | null;

export interface Statement {
  /** A direct connection prepares each distinct text, so pass what varies in `values`. */
  readonly text: string;
  readonly values?: readonly Value[];
  /** Whether its rows precede those of the last statement in the result. */
  readonly isReturned?: boolean;
}

/** A statement as it is sent on one connection. */
export interface WireStatement {
  readonly text: string;
  readonly values?: readonly Value[] | undefined;
  /** The server keeps the statement under this name. */
  readonly name?: string;
  /** Whether the server already has it. */
  readonly isPrepared?: boolean;
}

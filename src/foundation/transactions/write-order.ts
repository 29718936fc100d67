import { endsWithin, ignore } from '../common/async/index.js';
import type { KnownServer } from '../common/postgres/known-server.js';
import { identityOf } from './current-transaction.js';
import type { OutboxTransaction } from './transaction.port.js';

/** A query hook of the application may make an earlier write await a later one. */
const WAIT_MS = 5_000;

/** The latest write of each store in each transaction. */
const latestWrites = new WeakMap<KnownServer, WeakMap<object, OrderedWrite>>();

interface Attempt {
  isSent: boolean;
  readonly sent: Promise<void>;
  readonly resolve: () => void;
}

/**
 * Keeps a write behind the earlier ones of its transaction.
 *
 * A write names the server that it expects. At startup it may have to wait for that name, and after a restart it is
 * repeated with the new one. A later write that already has the name would overtake it. So each attempt follows the
 * previous write's attempt with the same name. It does not wait for the answer, because the application may commit as
 * soon as it has that.
 */
export class OrderedWrite {
  #previous: OrderedWrite | undefined;
  /** By the expected server. */
  readonly #attempts = new Map<string, Attempt>();
  #end!: () => void;
  /** Resolves when this write and all earlier ones have ended. */
  readonly #ended: Promise<unknown>;
  #hasEnded = false;

  constructor(
    transaction: OutboxTransaction,
    readonly server: KnownServer,
  ) {
    const latest = latestWrites.get(server) ?? new WeakMap<object, OrderedWrite>();
    const identity = Object(identityOf(transaction)) as object;
    const previous = latest.get(identity);
    latestWrites.set(server, latest.set(identity, this));
    this.#previous = previous;
    const own = new Promise<void>((resolve) => (this.#end = resolve));
    this.#ended = Promise.all([own, previous && previous.#ended]).finally(() => {
      this.#hasEnded = true;
      this.#previous = undefined;
    });
  }

  /** Calls `send` synchronously if nothing has to come first. */
  attempt<Result>(expected: string, send: () => Promise<Result>): Promise<Result> {
    const sendNow = (): Promise<Result> => {
      const answer = send();
      const attempt = this.#attemptOn(expected);
      attempt.isSent = true;
      attempt.resolve();
      return answer;
    };
    const previous = this.#previous;
    if (previous === undefined || previous.#hasEnded) return sendNow();
    const { isSent, sent } = previous.#attemptOn(expected);
    return isSent ? sendNow() : endsWithin(Promise.race([sent, previous.#ended]), WAIT_MS).then(sendNow);
  }

  /** Call it when the write has succeeded or failed. */
  end(): void {
    this.#end();
  }

  #attemptOn(expected: string): Attempt {
    let attempt = this.#attempts.get(expected);
    if (attempt === undefined) {
      let resolve: () => void = ignore;
      const sent = new Promise<void>((given) => (resolve = given));
      attempt = { isSent: false, sent, resolve };
      this.#attempts.set(expected, attempt);
    }
    return attempt;
  }
}

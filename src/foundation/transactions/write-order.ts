import { endsWithin } from '../common/async/index.js';
import type { KnownServer } from '../common/postgres/known-server.js';
import { identityOf } from './current-transaction.js';
import type { OutboxTransaction } from './transaction.port.js';

/** A query hook may make an earlier write await a later one that has begun elsewhere. */
const WAIT_MS = 5_000;

/** The latest write of each store in each transaction. */
const latestWrites = new WeakMap<KnownServer, WeakMap<object, OrderedWrite>>();

/** mmmq's statements in each transaction, numbered in the order in which they were sent. */
const sentStatements = new WeakMap<object, Statements>();

interface Statements {
  count: number;
  readonly unanswered: Set<number>;
}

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

  /** @param mayBeInHook from {@link watchForHook}. Such a write does not wait, because the hook may await it. */
  constructor(
    transaction: OutboxTransaction,
    readonly server: KnownServer,
    private readonly mayBeInHook: () => boolean,
  ) {
    const latest = latestWrites.get(server) ?? new WeakMap<object, OrderedWrite>();
    const identity = keyOf(transaction);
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
    if (isSent || this.mayBeInHook()) return sendNow();
    return endsWithin(Promise.race([sent, previous.#ended]), WAIT_MS).then(sendNow);
  }

  /** Call it when the write has succeeded or failed. */
  end(): void {
    this.#end();
  }

  #attemptOn(expected: string): Attempt {
    let attempt = this.#attempts.get(expected);
    if (attempt === undefined) {
      const { promise: sent, resolve } = Promise.withResolvers<void>();
      attempt = { isSent: false, sent, resolve };
      this.#attempts.set(expected, attempt);
    }
    return attempt;
  }
}

/** Sends one of mmmq's statements, so that {@link watchForHook} knows of it. */
export function sendWatched(transaction: OutboxTransaction, send: () => Promise<unknown>): Promise<unknown> {
  const statements = statementsOf(transaction);
  const number = (statements.count += 1);
  const onAnswer = (): void => void statements.unanswered.delete(number);
  statements.unanswered.add(number);
  try {
    // Some libraries return an object that runs the statement again for each `then`.
    const answer = Promise.resolve(send());
    answer.then(onAnswer, onAnswer);
    return answer;
  } catch (error) {
    onAnswer();
    throw error;
  }
}

/**
 * Call it just before a call sends its first statement.
 *
 * A connection answers in order. So if that statement has its answer and an earlier one has none, the earlier one is in
 * a query hook of the application.
 * @returns whether a query hook that was running when the call began is still running
 */
export function watchForHook(transaction: OutboxTransaction): () => boolean {
  const { count, unanswered } = statementsOf(transaction);
  const first = count + 1;
  return () => {
    const [oldest = first] = unanswered;
    return oldest < first && !unanswered.has(first);
  };
}

function statementsOf(transaction: OutboxTransaction): Statements {
  const key = keyOf(transaction);
  const statements = sentStatements.get(key) ?? { count: 0, unanswered: new Set() };
  sentStatements.set(key, statements);
  return statements;
}

function keyOf(transaction: OutboxTransaction): object {
  return Object(identityOf(transaction)) as object;
}

import { ignore } from '../common/async/index.js';
import { errorMessage } from '../core/index.js';
import { warnOfIgnoredRejection } from './discard-warnings.js';
import { causesOf, isObject } from './error-causes.js';
import { aroundMethod } from './wrap-method.js';

/*
 * A call rejects if its transaction fails. Storing nothing is the right result then, so it must not end the process.
 *
 * A handler on the call's promise is not enough, because an async method that nobody awaits passes the error on to a
 * promise of its own. The call cannot resolve instead, because an application may catch the error and fall back. And a
 * listener for `unhandledRejection` would keep the process alive after every other error too. So `process.emit` is
 * wrapped, and drops that event for these errors only.
 */

const IGNORED: unique symbol = Symbol.for('mmmq.ignored-rejections');
/** What to do after ignoring the error of a call. It is null for the error of a transaction. Both builds share it. */
const shared = globalThis as { [IGNORED]?: WeakMap<object, Reaction | null> };

type Reaction = (reason: unknown) => void;

/**
 * For the error of a call whose transaction has failed. It also covers each error that has this one as a cause.
 * @param onIgnored is called if nobody has handled the error
 */
export function ignoreIfUnhandled(error: unknown, onIgnored: () => void = ignore): void {
  dropIfUnhandled(error, (reason) => {
    onIgnored();
    warnOfIgnoredRejection(errorMessage(reason));
  });
}

/**
 * For the error of a call whose transaction may still commit. After a commit, the rejection is raised again.
 * @param hasFailed resolves when the transaction has ended
 */
export function ignoreUnlessCommitted(error: unknown, hasFailed: Promise<boolean>): void {
  const report = async (reason: unknown): Promise<void> => {
    if (!(await hasFailed)) throw reportIfUnhandled(reason, false);
    warnOfIgnoredRejection(errorMessage(reason));
  };
  dropIfUnhandled(error, (reason) => void report(reason));
}

/** Like {@link ignoreIfUnhandled}, for any error, and without the warning. */
export function dropIfUnhandled(error: unknown, onIgnored: Reaction = ignore): void {
  if (!isObject(error)) return;
  const ignored = (shared[IGNORED] ??= new WeakMap());
  if (!ignored.has(error)) ignored.set(error, onIgnored);
  try {
    // Each time, because a library that has wrapped the method before us may have restored its original.
    aroundMethod(process, 'emit', filterEvent);
  } catch {
    // The application has locked the method. The call must still reject with its own error.
  }
}

function filterEvent(emit: () => unknown, [event, reason]: readonly unknown[]): unknown {
  const onIgnored = event === 'unhandledRejection' ? reactionTo(reason) : undefined;
  if (onIgnored === undefined) return emit();
  onIgnored(reason);
  return true;
}

/**
 * For the error of a transaction, which may be that of a call, or have it as a cause. If nobody awaits the transaction,
 * its rejection must stay an unhandled one.
 * @param isOfCall whether a call that nobody awaits may reject with the same object
 * @returns the error, or a copy of it
 */
export function reportIfUnhandled(error: unknown, isOfCall: boolean): unknown {
  if (reactionTo(error) === undefined) return error;
  const own = isOfCall ? copyOf(error as Error) : (error as Error);
  shared[IGNORED]?.set(own, null);
  return own;
}

/** The outermost error that is known decides. */
function reactionTo(error: unknown): Reaction | undefined {
  const ignored = shared[IGNORED];
  const known = causesOf(error).find((cause) => ignored?.has(cause));
  return (known && ignored?.get(known)) ?? undefined;
}

function copyOf(error: Error): Error {
  const copy = Object.setPrototypeOf(new Error(), Object.getPrototypeOf(error) as object) as Error;
  const { stack: _accessor, ...fields } = Object.getOwnPropertyDescriptors(error);
  return Object.assign(Object.defineProperties(copy, fields), { stack: error.stack });
}

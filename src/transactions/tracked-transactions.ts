import { ErrorCode, MmmqError, type StagingTransaction } from '../core/index.js';
import { isTransaction } from './current-transaction.js';
import { inScopeContext, scopeContext, TransactionScope } from './transaction-scope.js';
import { withoutOptOut } from './without-transaction.js';

type Work = (...args: unknown[]) => Promise<unknown>;
type SetClient = (client?: unknown) => void;
type Wrap = (options: unknown, work: Work, setClient: SetClient, ...rest: unknown[]) => Promise<unknown>;

/** What the `optionsFactory` of an adapter returns. */
interface AdapterOptions {
  readonly wrapWithTransaction: Wrap;
  readonly wrapWithNestedTransaction?: Wrap | undefined;
}

/** Marks a tracked adapter. It is registered, because both builds may be loaded. */
const IS_TRACKED: unique symbol = Symbol.for('mmmq.tracked-adapter');

/**
 * Runs work whose `produce` and `add` calls join the given transaction. It needs no `currentTransaction`. It resolves
 * when every call that began inside has ended, awaited or not, and rejects if one fails during that wait. A call that
 * begins later rejects, and so does a call on a directory.
 *
 *     await db.transaction().execute((trx) => withTransaction(kyselyTransaction(trx), () => place(order, trx)));
 * @param transaction from an adapter such as `pgTransaction`
 */
export async function withTransaction<Result>(
  transaction: StagingTransaction,
  work: () => Result | PromiseLike<Result>,
): Promise<Result> {
  if (!isTransaction(transaction) || typeof work !== 'function') {
    const rule = 'takes the result of an adapter and a function, as in withTransaction(pgTransaction(client), work)';
    throw new MmmqError(ErrorCode.INVALID_VALUE, `withTransaction ${rule}`);
  }
  return withoutOptOut(() => new TransactionScope({ kind: 'withTransaction', transaction }).run(work));
}

/**
 * Wraps an adapter of `@nestjs-cls/transactional`, so that mmmq learns how each transaction ends. Use it together with
 * the option `currentTransaction`. The commit waits for every call that began inside, awaited or not, and fails if one
 * fails during that wait. A later `produce` or `add` stores directly after a commit, and rejects after a rollback.
 *
 *     const adapter = trackTransactions(new TransactionalAdapterPrisma({ prismaInjectionToken: PrismaService }));
 * @returns the adapter for `ClsPluginTransactional`. The given one is not changed.
 */
export function trackTransactions<Adapter extends { optionsFactory(...args: never[]): object }>(
  adapter: Adapter,
): Adapter {
  if (typeof adapter?.optionsFactory !== 'function') {
    const rule = 'takes an adapter of @nestjs-cls/transactional, such as new TransactionalAdapterPrisma({ … })';
    throw new MmmqError(ErrorCode.INVALID_VALUE, `trackTransactions ${rule}`);
  }
  if (IS_TRACKED in adapter) return adapter;
  const optionsFactory = (...args: never[]): AdapterOptions =>
    trackedOptions(adapter.optionsFactory(...args) as AdapterOptions);
  return new Proxy(Object.create(adapter, { [IS_TRACKED]: { value: true } }) as Adapter, {
    get(_wrapper, name) {
      if (name === 'optionsFactory') return optionsFactory;
      const value: unknown = Reflect.get(adapter, name);
      // A lifecycle hook may use private fields. Other functions, such as an injection token, must keep their identity.
      const isHook = typeof value === 'function' && /^(on|before)(Module|Application)/.test(String(name));
      return isHook ? value.bind(adapter) : value;
    },
  });
}

function trackedOptions(options: AdapterOptions): AdapterOptions {
  const { wrapWithTransaction, wrapWithNestedTransaction } = options;
  return {
    ...options,
    wrapWithTransaction: tracked(wrapWithTransaction, false),
    ...(wrapWithNestedTransaction && { wrapWithNestedTransaction: tracked(wrapWithNestedTransaction, true) }),
  };
}

function tracked(wrap: Wrap, isSavepoint: boolean): Wrap {
  return async function (this: unknown, options, work, setClient, ...rest) {
    let client: unknown;
    let hasRun = false;
    const withClient = <Result>(read: () => Result): Result => {
      // Until the transaction has ended, the library still shows its client.
      if (!hasRun || !hasEnded) return read();
      hooks.scope.inWorkContext(() => setClient(client));
      try {
        return read();
      } finally {
        hooks.scope.inWorkContext(() => setClient(undefined));
      }
    };
    const parent = isSavepoint ? scopeContext()?.scope : undefined;
    // The library never forgets the client of a savepoint.
    const source = { kind: 'trackTransactions', withClient: isSavepoint ? undefined : withClient } as const;
    const hooks = { scope: new TransactionScope(source, parent), isHook: true };
    const trackedWork: Work = (...args) => {
      // An adapter may run the work again after a conflict.
      if (hasRun) {
        hooks.scope.end(false);
        hooks.scope = new TransactionScope(source, parent);
      }
      hasRun = true;
      return hooks.scope.run(() => work(...args));
    };
    const keepClient: SetClient = (given) => {
      client = given ?? client;
      setClient(given);
    };
    let hasEnded = false;
    let hasSucceeded = false;
    try {
      if (isSavepoint) await hooks.scope.prepareSavepoint();
      const result = await inScopeContext(hooks, () => wrap.call(this, options, trackedWork, keepClient, ...rest));
      hasSucceeded = true;
      return result;
    } finally {
      hasEnded = true;
      hooks.scope.end(hasSucceeded);
    }
  };
}

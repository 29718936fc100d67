import { AsyncResource } from 'node:async_hooks';
import { monotonicMs } from '../../common/async/index.js';
import { wrongHandle } from '../no-transaction.js';
import { watchSingleConnection } from '../single-connection.js';
import { trackCallbacks, trackResults } from '../tracked-client.js';
import { inScopeContext, scopeContext } from '../transaction-scope.js';
import type { OutboxTransaction } from '../transaction.port.js';
import { hasOptedOut, withoutOptOut } from '../without-transaction.js';
import { aroundMethod } from '../wrap-method.js';
import { failing, fieldOf, PLAIN_QUERY } from './handles.js';
import { hasMethod, hasMethodOf } from './recognition.js';

/** The `EntityManager` from TypeORM's `dataSource.transaction`, or a `QueryRunner` with an open transaction. */
export interface TypeOrmManager {
  query(text: string, values?: unknown[]): Promise<unknown>;
}

/** `dataSource.transaction((manager) => outbox.append(typeOrmTransaction(manager), draft))` */
export function typeOrmTransaction(manager: TypeOrmManager): OutboxTransaction {
  if (!hasMethodOf(PLAIN_QUERY, manager, 'query'))
    return failing(() => wrongHandle('typeOrmTransaction', manager, 'the manager of dataSource.transaction(…)'));
  return {
    query: (text, values) => manager.query(text, [...values]),
    // A query runner has a manager, and a manager has none.
    client: fieldOf(manager, 'manager') ?? manager,
    answersOneByOne: true,
    awaitsCommitHooks: true,
    identity: () => runnerOf(manager),
    isOpen: () => isActive(runnerOf(manager)),
    checkBefore: (step, check) => checkBefore(runnerOf(manager), step, check),
    activeStream: () => streamOf(fieldOf(runnerOf(manager), 'databaseConnection')),
  };
}

export function runnerOf(manager: unknown): object {
  return (fieldOf(manager, 'queryRunner') ?? manager) as object;
}

function isActive(runner: object): boolean {
  return fieldOf(runner, 'isTransactionActive') === true;
}

/** A runner can serve many transactions, but is wrapped once. So the wrapper reads its check from the runner. */
function checkBefore(runner: object, step: 'commit' | 'savepoint', check: () => Promise<void>): void {
  const key = Symbol.for(`mmmq.check-before-${step}`);
  Object.defineProperty(runner, key, { value: check, configurable: true });
  const checked = (proceed: () => unknown): unknown => (Reflect.get(runner, key) as typeof check)().then(proceed);
  if (step === 'savepoint') aroundMethod(fieldOf(runner, 'manager') ?? {}, 'transaction', checked);
  else aroundMethod(runner, 'query', (query, [text]) => (text === 'COMMIT' ? checked(query) : query()));
}

/** @param client of `pg`, whose newer versions warn if `activeQuery` is read */
function streamOf(client: unknown): { stream: object; progress: number } | undefined {
  const query = fieldOf(client, fieldOf(client, '_activeQuery') === undefined ? 'activeQuery' : '_activeQuery');
  if (!hasMethod(query, 'read')) return undefined;
  // A cursor has only the second sign.
  const isFetching =
    fieldOf(fieldOf(query, '_readableState'), 'reading') === true || fieldOf(query, 'state') === 'busy';
  return {
    stream: query as object,
    progress: isFetching ? monotonicMs() : Number(fieldOf(query, 'readableLength') ?? 0),
  };
}

export function isDataSource(value: unknown): boolean {
  return hasMethod(value, 'createEntityManager') && hasMethod(fieldOf(value, 'manager'), 'transaction');
}

/**
 * Every callback transaction goes through an entity manager: that of the data source, or one that it creates for a
 * query runner. `dataSource.transaction` is left alone, because `typeorm-transactional` replaces it.
 */
export function trackDataSource(dataSource: object): void {
  const adapt = (manager: TypeOrmManager): OutboxTransaction => {
    watchRollback(manager);
    return typeOrmTransaction(manager);
  };
  const track = (manager: object): void => trackCallbacks(manager, 'transaction', adapt);
  track(fieldOf(dataSource, 'manager') as object);
  trackResults(dataSource, 'createEntityManager', track);
  watchConnections(dataSource);
}

/**
 * TypeORM awaits the hooks of a rollback before it reports a failed commit. Meanwhile, its runner looks as it does
 * after a commit.
 * @param manager anything but a manager or a runner of TypeORM is left alone
 */
export function watchRollback(manager: unknown): void {
  const runner = runnerOf(manager);
  if (!hasMethod(runner, 'rollbackTransaction') || !hasMethod(runner, 'createTable')) return;
  aroundMethod(runner, 'rollbackTransaction', (rollBack) => {
    const { scope, isHook } = scopeContext() ?? {};
    if (scope === undefined || isHook !== true || !isActive(runner)) return rollBack();
    scope.isRollingBack = true;
    if (scope.parent === undefined) return rollBack();
    return Promise.resolve(rollBack()).catch((error: unknown) => {
      // The error of a subscriber has no query, and says nothing about the transaction.
      if (String(fieldOf(error, 'query')).startsWith('ROLLBACK TO')) scope.connection.savepointLoss = error;
      throw error;
    });
  });
}

export function watchConnections(dataSource: object): void {
  openConnectionsOutside(dataSource);
  if (!/sqlite|sqljs/.test(String(fieldOf(fieldOf(dataSource, 'options'), 'type')))) return;
  watchSingleConnection(dataSource, (source) => isActive(runnerOf(fieldOf(source, 'driver'))));
}

/**
 * Every event of a socket has the asynchronous context in which that was opened. Long after a rollback, another
 * request's stream or notification would then look like a part of that transaction.
 */
function openConnectionsOutside(dataSource: object): void {
  const driver = fieldOf(dataSource, 'driver');
  const isMysql = fieldOf(driver, 'mysql') !== undefined;
  if (fieldOf(driver, 'postgres') === undefined && !isMysql) return;
  aroundMethod(driver as object, 'connect', outsideTransactions);
  for (const name of ['obtainMasterConnection', 'obtainSlaveConnection'])
    aroundMethod(driver as object, name, async (obtain) => {
      // The pool of MySQL calls this method itself, to replace a connection for the next caller that waits.
      if (isMysql) aroundMethod(fieldOf(driver, 'pool') ?? {}, 'getConnection', outsideTransactions);
      const obtained = await outsideTransactions(obtain);
      const release: unknown = Array.isArray(obtained) ? obtained[1] : undefined;
      if (typeof release !== 'function') return obtained;
      // If the pool discards the connection, it opens another for the next caller that waits.
      return (obtained as unknown[]).with(1, (...args: unknown[]) => outsideTransactions(() => release(...args)));
    });
}

function outsideTransactions(work: () => unknown): unknown {
  const scope = scopeContext()?.scope;
  if (scope === undefined && !hasOptedOut()) return work();
  const opener = { context: new AsyncResource('mmmq.connection'), scope, hasOptedOut: hasOptedOut() };
  return withoutOptOut(() => inScopeContext({ scope: undefined, opener }, work));
}

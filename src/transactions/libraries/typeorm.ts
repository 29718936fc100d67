import { wrongHandle } from '../no-transaction.js';
import { trackCallbacks, trackResults } from '../tracked-client.js';
import type { OutboxTransaction } from '../transaction.port.js';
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
    answersOneByOne: true,
    identity: () => fieldOf(manager, 'queryRunner') ?? manager,
    isOpen: () => fieldOf(fieldOf(manager, 'queryRunner') ?? manager, 'isTransactionActive') === true,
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
  const track = (manager: object): void => trackCallbacks(manager, 'transaction', typeOrmTransaction);
  track(fieldOf(dataSource, 'manager') as object);
  trackResults(dataSource, 'createEntityManager', track);
}

import { wrongHandle } from '../no-transaction.js';
import type { OutboxTransaction } from '../transaction.port.js';
import { failing, fieldOf, PLAIN_QUERY } from './handles.js';
import { hasMethodOf } from './recognition.js';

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
    isOpen: () => fieldOf(fieldOf(manager, 'queryRunner') ?? manager, 'isTransactionActive') === true,
  };
}

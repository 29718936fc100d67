import { InvalidValueError } from '../../core/index.js';
import { wrongHandle } from '../no-transaction.js';
import type { OutboxTransaction } from '../transaction.port.js';
import { failing, fieldOf, startNow } from './handles.js';
import { type PostgresJsTransaction, unlessAbandoned, watchForSavepoint } from './postgres-js.js';
import { hasMethod, hasMethodOf } from './recognition.js';
import { templateOf } from './sql-template.js';

/** The `tx` that Drizzle's `db.transaction` passes to its callback. */
export interface DrizzleTransaction<Query> {
  execute(query: Query): PromiseLike<unknown>;
}

/**
 * The `sql` export of `drizzle-orm`. The caller passes it in, because a second copy of Drizzle would not recognize its
 * query fragments.
 */
export interface DrizzleSql<Query> {
  param(value: unknown): unknown;
  (strings: TemplateStringsArray, ...values: unknown[]): Query;
}

/**
 * `db.transaction((tx) => outbox.append(drizzleTransaction(tx, sql), draft))`, with `import { sql } from
 * 'drizzle-orm'`.
 */
export function drizzleTransaction<Query>(
  transaction: DrizzleTransaction<Query>,
  sql: DrizzleSql<Query>,
): OutboxTransaction {
  if (!hasMethodOf(['Drizzle'], transaction, 'execute'))
    return failing(() => wrongHandle('drizzleTransaction', transaction, 'the tx of db.transaction(…)'));
  if (!hasMethod(sql, 'param'))
    return failing(
      () =>
        new InvalidValueError(
          'the second argument of drizzleTransaction',
          undefined,
          'must be the export sql of drizzle-orm',
        ),
    );
  const client = fieldOf(fieldOf(transaction, 'session'), 'client');
  let overtakingSavepoints = 0;
  return {
    query: async (text, values) => {
      watchForSavepoint(client, () => (overtakingSavepoints += 1));
      const statement = startNow(() =>
        transaction.execute(sql(templateOf(text), ...values.map((value) => sql.param(value)))),
      );
      return hasMethod(client, 'savepoint') ? unlessAbandoned(client as PostgresJsTransaction, statement) : statement;
    },
    answersOneByOne: !hasMethod(client, 'savepoint'),
    identity: () => transaction,
    nestingDepth: () => overtakingSavepoints,
    isOpen: () => hasMethod(transaction, 'rollback'),
  };
}

import { InvalidValueError } from '../../core/index.js';
import { kyselyQueryOf } from './kysely-queue.js';
import { hasMethod, hasMethodOf, type Library } from './libraries.js';
import { CALL_OUTLIVED, NoTransactionError, wrongHandle } from './no-transaction.js';
import { type PostgresJsTransaction, unlessAbandoned } from './postgres-js-queue.js';
import { type Prisma8Transaction, prisma8Statement } from './prisma-8.js';
import { templateOf } from './sql-template.js';

export type { Prisma8Statement, Prisma8Transaction } from './prisma-8.js';

/**
 * The application transaction in which an event is appended together with the business rows. Create one with an adapter
 * from `mmmq/outbox`, such as `typeOrmTransaction(manager)`.
 */
export interface OutboxTransaction {
  /**
   * Runs one statement in the transaction, before any that the application starts later. On failure it must reject with
   * the driver's or library's error, with the SQLSTATE on that error or one of its causes.
   * @param text SQL with the parameters `$1`, `$2`, …, each used once and in order
   * @param values strings, null, or one `Buffer`
   * @returns the rows, an object with `rows`, or their number. With any other result, a call that has outlived its
   * transaction fails on the server, which also aborts the transaction that the connection has open by then.
   */
  query(text: string, values: readonly AppendValue[]): Promise<unknown>;
  /** @internal False for a library's ordinary client, and after the end if the handle shows that. True is a guess. */
  isOpen?(): boolean;
  /** @internal Grows as a nested transaction begins. For a library whose savepoint can overtake earlier statements. */
  nestingDepth?(): number;
}

/**
 * Returns the transaction of the running request, or undefined if it has none. Each call without a handle reads it
 * synchronously. It may return an adapter of the plain client outside a transaction: the call then rejects too.
 */
export type CurrentTransaction = () => OutboxTransaction | undefined;

/** The parameter types that every library passes through unchanged. Numbers and timestamps are sent as strings. */
export type AppendValue = string | Buffer | null;

/**
 * A `pg` client checked out of its pool, between BEGIN and COMMIT. Do not pass a `Pool`: each of its queries may use a
 * different connection.
 */
export interface PgClient {
  query(text: string, values: unknown[]): Promise<unknown>;
}

/**
 * Several libraries start a statement only when its `then` is called. An `await` does that one microtask later, so a
 * later statement of the application could get ahead.
 */
function startNow(start: () => PromiseLike<unknown>): Promise<unknown> {
  return new Promise((resolve, reject) => {
    start().then(resolve, reject);
  });
}

/** Only the call fails, because storage in memory never uses the transaction, and a test may have none. */
function failing(reasonOf: () => Error): OutboxTransaction {
  return { query: () => Promise.reject(reasonOf()), isOpen: () => false };
}

function fieldOf(handle: unknown, name: string): unknown {
  return (handle as Record<string, unknown> | undefined)?.[name];
}

/** Both take the same arguments in `query`, so each works with the other's adapter. */
const PLAIN_QUERY: readonly Library[] = ['pg', 'TypeORM'];

/** `await client.query('BEGIN'); await outbox.append(pgTransaction(client), draft);` */
export function pgTransaction(client: PgClient): OutboxTransaction {
  if (!hasMethodOf(PLAIN_QUERY, client, 'query'))
    return failing(() => wrongHandle('pgTransaction', client, 'the client that has run BEGIN'));
  return { query: (text, values) => client.query(text, [...values]), isOpen: () => !('idleCount' in client) };
}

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

/** The `trx` that `knex.transaction` passes to its callback. */
export interface KnexTransaction {
  // Method syntax makes the parameters bivariant, which Knex's overloads and value types require.
  raw(sql: string, bindings: never): PromiseLike<unknown>;
}

/** `knex.transaction((trx) => outbox.append(knexTransaction(trx), draft))` */
export function knexTransaction(transaction: KnexTransaction): OutboxTransaction {
  if (!hasMethodOf(['Knex'], transaction, 'raw'))
    return failing(() => wrongHandle('knexTransaction', transaction, 'the trx of knex.transaction(…)'));
  return {
    // Knex numbers parameters itself. Each appears in the SQL once and in order.
    query: (text, values) => startNow(() => transaction.raw(text.replaceAll(/\$\d+/g, '?'), [...values] as never)),
    isOpen: () =>
      fieldOf(transaction, 'isTransaction') === true &&
      (transaction as { isCompleted?(): boolean }).isCompleted?.() !== true,
  };
}

/** The `EntityManager` that `em.transactional` passes to its callback (MikroORM 6 or 7 on PostgreSQL). */
export interface MikroOrmEntityManager {
  getTransactionContext(): unknown;
}

/**
 * `em.transactional((em) => outbox.append(mikroOrmTransaction(em), draft))`. Persisted but unflushed entities are
 * written after the event, in the same transaction.
 */
export function mikroOrmTransaction(entityManager: MikroOrmEntityManager): OutboxTransaction {
  const expected = 'the entity manager that em.transactional(…) passes to its callback';
  if (!hasMethod(entityManager, 'getTransactionContext'))
    return failing(() => wrongHandle('mikroOrmTransaction', entityManager, expected));
  // MikroORM's execute() inlines values into the SQL. The transaction of Knex (6) or Kysely (7) binds them.
  const inner = (): OutboxTransaction => {
    const context = entityManager.getTransactionContext();
    if (hasMethod(context, 'raw')) return knexTransaction(context as KnexTransaction);
    if (hasMethod(context, 'withoutPlugins')) return kyselyTransaction(context as KyselyTransaction);
    return failing(() => new NoTransactionError(`the entity manager is outside a transaction; pass ${expected}`));
  };
  return { query: async (text, values) => inner().query(text, values), isOpen: () => inner().isOpen?.() === true };
}

/** The client that an interactive transaction of Prisma 6 or 7 passes to its callback. */
export interface PrismaTransaction {
  $executeRawUnsafe(text: string, ...values: unknown[]): PromiseLike<unknown>;
}

/** Versions of Prisma with nested transactions store a {@link PrismaScope} under this key. */
const PRISMA_SCOPE: unique symbol = Symbol.for('prisma.client.transaction.scope_context');

interface PrismaScope {
  readonly scopeId: string;
  /** The ids of the open transactions, from the outermost. */
  readonly scopeState?: { readonly stack?: readonly string[] };
}

/**
 * `prisma.$transaction((tx) => outbox.append(prismaTransaction(tx), draft))`. The transaction must be interactive,
 * because the array form has no handle. With Prisma 8, pass the `tx` of `db.transaction`.
 */
export function prismaTransaction(transaction: PrismaTransaction | Prisma8Transaction): OutboxTransaction {
  if (hasMethod(transaction, '$executeRawUnsafe')) return prismaClientTransaction(transaction as PrismaTransaction);
  const tx = transaction as Prisma8Transaction;
  if (!hasMethod(tx?.raw, 'sql'))
    return failing(() => wrongHandle('prismaTransaction', tx, 'the tx of an interactive transaction'));
  return {
    query: async (text, values) => {
      const plan = prisma8Statement(tx, text, values).affectedCount().build();
      return (await tx.execute(plan as never)).affectedRows;
    },
    isOpen: () => !hasMethod(tx, 'close'),
  };
}

function prismaClientTransaction(transaction: PrismaTransaction): OutboxTransaction {
  // Safe despite the name: the SQL is fixed and the values are bound. A raw query would fail on the function's result
  // type.
  const run: OutboxTransaction['query'] = (text, values) =>
    startNow(() => transaction.$executeRawUnsafe(text, ...values));
  const scope = (transaction as { readonly [PRISMA_SCOPE]?: PrismaScope })[PRISMA_SCOPE];
  const depthOf = (): number => scope?.scopeState?.stack?.indexOf(scope.scopeId) ?? 0;
  return {
    query: async (text, values) => {
      if (depthOf() === 0) return run(text, values);
      // Prisma delays each statement by a tick, so the rollback of a nested transaction can get ahead of a call's mark.
      // After one more round trip, such a rollback has finished.
      await run('SELECT 1', []);
      if (depthOf() < 0) throw new Error(CALL_OUTLIVED);
      return run(text, values);
    },
    isOpen: () => !hasMethod(transaction, '$connect'),
    nestingDepth: () => scope?.scopeState?.stack?.length ?? 0,
  };
}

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
  return {
    query: async (text, values) => {
      const statement = startNow(() =>
        transaction.execute(sql(templateOf(text), ...values.map((value) => sql.param(value)))),
      );
      return hasMethod(client, 'savepoint') ? unlessAbandoned(client as PostgresJsTransaction, statement) : statement;
    },
    isOpen: () => hasMethod(transaction, 'rollback'),
  };
}

/** The `trx` of Kysely's `db.transaction().execute`, or of `db.startTransaction`. */
export interface KyselyTransaction {
  withoutPlugins(): { executeQuery(query: never): Promise<unknown> };
}

/** `db.transaction().execute((trx) => outbox.append(kyselyTransaction(trx), draft))` */
export function kyselyTransaction(transaction: KyselyTransaction): OutboxTransaction {
  if (!hasMethod(transaction, 'withoutPlugins'))
    return failing(() => wrongHandle('kyselyTransaction', transaction, 'the trx of db.transaction().execute(…)'));
  const is = (name: string): boolean => fieldOf(transaction, name) === true;
  return {
    query: kyselyQueryOf(transaction),
    isOpen: () => is('isTransaction') && !is('isCommitted') && !is('isRolledBack'),
  };
}

/** The `Transaction` of Sequelize 6. */
export interface SequelizeTransaction {
  afterCommit(hook: never): unknown;
}

/** A `Sequelize` instance. */
export interface SequelizeInstance {
  query(text: string, options: never): Promise<unknown>;
}

/** These replace the application's defaults for queries. A prepended search path would rule out parameters. */
const SEQUELIZE_QUERY = { type: 'SELECT', plain: false, useMaster: true, supportsSearchPath: false };

/**
 * `sequelize.transaction((t) => outbox.append(sequelizeTransaction(t), draft))`. After `Sequelize.useCLS`, pass the
 * `Sequelize` instance to use its current transaction.
 */
export function sequelizeTransaction(handle: SequelizeTransaction | SequelizeInstance): OutboxTransaction {
  // Sequelize's types omit the instance of a transaction.
  const sequelize =
    (handle as { readonly sequelize?: SequelizeInstance } | undefined)?.sequelize ?? (handle as SequelizeInstance);
  const transaction = sequelize === handle ? undefined : handle;
  // A model and a row also lead to the instance.
  if (
    !hasMethodOf(['Sequelize'], sequelize, 'query') ||
    (transaction !== undefined && !hasMethod(transaction, 'afterCommit'))
  )
    return failing(() => wrongHandle('sequelizeTransaction', handle, 'the t of sequelize.transaction(…)'));
  // `Sequelize.useCLS` sets it.
  const namespace = fieldOf(sequelize.constructor, '_cls') as { get(key: string): unknown } | undefined;
  return {
    query: async (text, values) =>
      sequelize.query(text, { ...SEQUELIZE_QUERY, bind: [...values], transaction } as never),
    isOpen: () => {
      const used = transaction ?? namespace?.get('transaction');
      return Boolean(used) && fieldOf(used, 'finished') === undefined;
    },
  };
}

import { ErrorCode, MmmqError } from '../../core/index.js';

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
}

/**
 * Returns the transaction of the running request, or undefined if it has none. Each call without a handle reads it
 * synchronously. It may return an adapter of the plain client outside a transaction: the call then rejects too.
 */
export type CurrentTransaction = () => OutboxTransaction | undefined;

/** The text of the error of a call that has outlived its transaction. */
export const CALL_OUTLIVED = 'mmmq: the transaction in which this call began has ended';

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

/** `await client.query('BEGIN'); await outbox.append(pgTransaction(client), draft);` */
export function pgTransaction(client: PgClient): OutboxTransaction {
  return { query: (text, values) => client.query(text, [...values]) };
}

/** The `EntityManager` from TypeORM's `dataSource.transaction`, or a `QueryRunner` with an open transaction. */
export interface TypeOrmManager {
  query(text: string, values?: unknown[]): Promise<unknown>;
}

/** `dataSource.transaction((manager) => outbox.append(typeOrmTransaction(manager), draft))` */
export function typeOrmTransaction(manager: TypeOrmManager): OutboxTransaction {
  return { query: (text, values) => manager.query(text, [...values]) };
}

/** The `trx` that `knex.transaction` passes to its callback. */
export interface KnexTransaction {
  // Method syntax makes the parameters bivariant, which Knex's overloads and value types require.
  raw(sql: string, bindings: never): PromiseLike<unknown>;
}

/** `knex.transaction((trx) => outbox.append(knexTransaction(trx), draft))` */
export function knexTransaction(transaction: KnexTransaction): OutboxTransaction {
  return {
    // Knex numbers parameters itself. Each appears in the SQL once and in order.
    query: (text, values) => startNow(() => transaction.raw(text.replaceAll(/\$\d+/g, '?'), [...values] as never)),
  };
}

/** The `EntityManager` that `em.transactional` passes to its callback (MikroORM 6 on PostgreSQL). */
export interface MikroOrmEntityManager {
  getTransactionContext(): unknown;
}

/**
 * `em.transactional((em) => outbox.append(mikroOrmTransaction(em), draft))`. Persisted but unflushed entities are
 * written after the event, in the same transaction.
 * @throws {MmmqError} if the entity manager is not in a transaction
 */
export function mikroOrmTransaction(entityManager: MikroOrmEntityManager): OutboxTransaction {
  return {
    query: async (text, values) => {
      // MikroORM's execute() inlines values into the SQL. The underlying Knex transaction binds them.
      const context = entityManager.getTransactionContext();
      if (!isKnex(context))
        throw new MmmqError(
          ErrorCode.OUTBOX_TRANSACTION,
          'cannot append outside a transaction; use the entity manager that em.transactional(…) passes to its callback',
        );
      return knexTransaction(context).query(text, values);
    },
  };
}

function isKnex(context: unknown): context is KnexTransaction {
  return typeof context === 'function' && typeof (context as { raw?: unknown }).raw === 'function';
}

/** The client that an interactive Prisma transaction passes to its callback. */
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
 * because the array form has no handle.
 */
export function prismaTransaction(transaction: PrismaTransaction): OutboxTransaction {
  // Safe despite the name: the SQL is fixed and the values are bound. A raw query would fail on the function's result
  // type.
  const run: OutboxTransaction['query'] = (text, values) =>
    startNow(() => transaction.$executeRawUnsafe(text, ...values));
  const scope = (transaction as { readonly [PRISMA_SCOPE]?: PrismaScope })?.[PRISMA_SCOPE];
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
  return {
    query: async (text, values) => {
      const strings = text.split(/\$\d+/);
      const template = Object.assign(strings, { raw: strings }) as unknown as TemplateStringsArray;
      return startNow(() => transaction.execute(sql(template, ...values.map((value) => sql.param(value)))));
    },
  };
}

/** The `trx` of Kysely's `db.transaction().execute`, or of `db.startTransaction`. */
export interface KyselyTransaction {
  withoutPlugins(): { executeQuery(query: never): Promise<unknown> };
}

/** `db.transaction().execute((trx) => outbox.append(kyselyTransaction(trx), draft))` */
export function kyselyTransaction(transaction: KyselyTransaction): OutboxTransaction {
  return {
    query: async (sql, parameters) => {
      // The same as `CompiledQuery.raw`, which would need an import of Kysely.
      const node = { kind: 'RawNode', sqlFragments: [sql], parameters: [] };
      const compiled = { sql, parameters, query: node, queryId: { queryId: 'mmmq' } };
      // A plugin could rewrite the rows.
      return transaction.withoutPlugins().executeQuery(compiled as never);
    },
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
  return {
    query: async (text, values) => {
      // Sequelize's types omit the instance of a transaction.
      const { sequelize = handle as SequelizeInstance } = handle as { readonly sequelize?: SequelizeInstance };
      const transaction = sequelize === handle ? undefined : handle;
      return sequelize.query(text, { ...SEQUELIZE_QUERY, bind: [...values], transaction } as never);
    },
  };
}

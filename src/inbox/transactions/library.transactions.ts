import {
  CommitWatch,
  type DrizzleSql,
  drizzleTransaction,
  type DrizzleTransaction,
  knexTransaction,
  type KnexTransaction,
  kyselyTransaction,
  type KyselyTransaction,
  type MikroOrmEntityManager,
  mikroOrmTransaction,
  sequelizeTransaction,
  type SequelizeTransaction,
  type TypeOrmManager,
  typeOrmTransaction,
} from '../../common/postgres/index.js';
import { InvalidValueError } from '../../core/index.js';
import type { InboxQuery, InboxTransactions } from './inbox-transactions.port.js';
import { ignoreConnectionError } from './pg.transactions.js';

/** Prisma's own limits, 2 s to connect and 5 s in total, are too short for a listener. */
const PRISMA_LIMITS = { maxWait: 30_000, timeout: 3_600_000 };

/** A TypeORM `DataSource`, a Knex or Sequelize instance, or a Drizzle database. */
export interface TransactionSource<Transaction> {
  transaction(work: (transaction: Transaction) => Promise<unknown>): PromiseLike<unknown>;
}

/** A `Kysely` instance. */
export interface KyselySource {
  transaction(): { execute(work: (transaction: KyselyTransaction) => Promise<unknown>): Promise<unknown> };
}

/** A `Pool` of `pg`. */
export interface PoolEvents {
  on(event: 'acquire', listener: (client: NodeJS.EventEmitter) => void): unknown;
}

/** A MikroORM 6 `EntityManager`. */
export interface MikroOrmSource {
  fork(): { transactional(work: (entityManager: MikroOrmEntityManager) => Promise<unknown>): Promise<unknown> };
}

/** A `PrismaClient`. */
export interface PrismaSource {
  $transaction(
    work: (transaction: {
      $queryRawUnsafe(text: string, ...values: unknown[]): PromiseLike<unknown>;
    }) => Promise<unknown>,
    options: { maxWait: number; timeout: number },
  ): Promise<unknown>;
}

/** The listener receives the transaction's `EntityManager`. */
export function typeOrmTransactions(dataSource: TransactionSource<TypeOrmManager>): InboxTransactions {
  return transactionsOf<TypeOrmManager>(
    (work) => dataSource.transaction(work),
    (manager) => typeOrmTransaction(manager).query,
  );
}

/** The listener receives a `Knex.Transaction`. */
export function knexTransactions(knex: TransactionSource<KnexTransaction>): InboxTransactions {
  return transactionsOf<KnexTransaction>(
    (work) => knex.transaction(work),
    (transaction) => knexTransaction(transaction).query,
  );
}

/**
 * The listener receives the `tx` of `db.transaction`.
 * @param sql the `sql` export of `drizzle-orm`
 */
export function drizzleTransactions<Query>(
  database: TransactionSource<DrizzleTransaction<Query>>,
  sql: DrizzleSql<Query>,
): InboxTransactions {
  const { $client: pool } = database as { readonly $client?: Partial<PoolEvents> };
  ignoreClientErrors(pool);
  const transactions = transactionsOf<DrizzleTransaction<Query>>(
    (work) => database.transaction(work),
    (transaction) => drizzleTransaction(transaction, sql).query,
  );
  // Only the clients of `pg` emit the server's warnings.
  return { ...transactions, hidesWarnings: pool?.on === undefined };
}

/**
 * The listener receives a Kysely `Transaction`.
 * @param pool the `Pool` of the `PostgresDialect`, which Kysely does not expose. The inbox handles the errors of its
 * clients, because a connection that is lost during a transaction would otherwise end the process.
 */
export function kyselyTransactions(database: KyselySource, pool: PoolEvents): InboxTransactions {
  if (typeof pool?.on !== 'function')
    throw new InvalidValueError('the second argument of kyselyTransactions', undefined, "must be the dialect's Pool");
  ignoreClientErrors(pool);
  const transactions = transactionsOf<KyselyTransaction>(
    (work) => database.transaction().execute(work),
    (transaction) => kyselyTransaction(transaction).query,
  );
  return { ...transactions, hidesWarnings: true };
}

/** Drizzle and Kysely do not listen for errors of the `pg` client that they hold during a transaction. */
function ignoreClientErrors(pool: Partial<PoolEvents> | undefined): void {
  pool?.on?.('acquire', (client) => {
    if (!client.listeners('error').includes(ignoreConnectionError)) client.on('error', ignoreConnectionError);
  });
}

/** The listener receives a Sequelize `Transaction`, to pass as the option `transaction`. */
export function sequelizeTransactions(sequelize: TransactionSource<SequelizeTransaction>): InboxTransactions {
  return transactionsOf<SequelizeTransaction>(
    (work) => sequelize.transaction(work),
    (transaction) => sequelizeTransaction(transaction).query,
  );
}

/** The listener receives a fork of the `EntityManager`, which is flushed before the commit. */
export function mikroOrmTransactions(entityManager: MikroOrmSource): InboxTransactions {
  return transactionsOf<MikroOrmEntityManager>(
    (work) => entityManager.fork().transactional(work),
    (fork) => mikroOrmTransaction(fork).query,
  );
}

/** The listener receives a `Prisma.TransactionClient`. It may wait 30 seconds for a connection, and last one hour. */
export function prismaTransactions(prisma: PrismaSource): InboxTransactions {
  const transactions = transactionsOf<Parameters<Parameters<PrismaSource['$transaction']>[0]>[0]>(
    (work) => prisma.$transaction(work, PRISMA_LIMITS),
    // Safe despite the name: the SQL is fixed and the values are bound.
    (transaction) => async (text, values) => transaction.$queryRawUnsafe(text, ...values),
  );
  return { ...transactions, hidesWarnings: true };
}

/** How TypeORM, Knex, MikroORM, Drizzle and Sequelize lead to the driver's client. Prisma and Kysely do not. */
interface Handle {
  readonly queryRunner?: { connect?(): Promise<unknown> };
  readonly client?: { acquireConnection?(): Promise<unknown> };
  getTransactionContext?(): Handle | undefined;
  readonly session?: { readonly client?: unknown };
  readonly connection?: unknown;
}

function connectionOf(handle: Handle): unknown {
  // A model of Prisma can have any of these names, but none of these methods.
  const { queryRunner, client, session, connection } = handle.getTransactionContext?.() ?? handle;
  return queryRunner?.connect?.() ?? client?.acquireConnection?.() ?? session?.client ?? connection;
}

function transactionsOf<Transaction>(
  begin: (work: (transaction: Transaction) => Promise<unknown>) => PromiseLike<unknown>,
  queryOf: (transaction: Transaction) => InboxQuery,
): InboxTransactions {
  return {
    async run<Result>(work: (transaction: unknown, query: InboxQuery) => Promise<Result>, lastStatement?: string) {
      let finished: { readonly result: Result } | undefined;
      await CommitWatch.around(async (watch) =>
        begin(async (transaction) => {
          watch(await connectionOf(transaction as Handle));
          const query = queryOf(transaction);
          const result = await work(transaction, query);
          if (lastStatement !== undefined) await query(lastStatement, []);
          finished = { result };
        }),
      );
      // Knex resolves as soon as the work calls `rollback()`.
      if (finished === undefined) throw new Error('the listener ended its transaction itself; throw an error instead');
      return finished.result;
    },
  };
}

import {
  CommitWatch,
  type DrizzleSql,
  drizzleTransaction,
  type DrizzleTransaction,
  knexTransaction,
  type KnexTransaction,
  type MikroOrmEntityManager,
  mikroOrmTransaction,
  type TypeOrmManager,
  typeOrmTransaction,
} from '../../common/postgres/index.js';
import type { InboxQuery, InboxTransactions } from './inbox-transactions.port.js';
import { ignoreConnectionError } from './pg.transactions.js';

/** Prisma's own limits, 2 s to connect and 5 s in total, are too short for a listener. */
const PRISMA_LIMITS = { maxWait: 30_000, timeout: 3_600_000 };

/** A TypeORM `DataSource`, a Knex instance or a Drizzle database. */
export interface TransactionSource<Transaction> {
  transaction(work: (transaction: Transaction) => Promise<unknown>): PromiseLike<unknown>;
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
  // Drizzle does not listen for errors of the `pg` client that it holds during a transaction.
  const { $client: pool } = database as { readonly $client?: Partial<NodeJS.EventEmitter> };
  pool?.on?.('acquire', (client: NodeJS.EventEmitter) => {
    if (!client.listeners('error').includes(ignoreConnectionError)) client.on('error', ignoreConnectionError);
  });
  const transactions = transactionsOf<DrizzleTransaction<Query>>(
    (work) => database.transaction(work),
    (transaction) => drizzleTransaction(transaction, sql).query,
  );
  // Only the clients of `pg` emit the server's warnings.
  return { ...transactions, hidesWarnings: pool?.on === undefined };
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

/** How TypeORM, Knex, MikroORM and Drizzle lead to the driver's client. Prisma does not. */
interface Handle {
  readonly queryRunner?: { connect?(): Promise<unknown> };
  readonly client?: { acquireConnection?(): Promise<unknown> };
  getTransactionContext?(): Handle | undefined;
  readonly session?: { readonly client?: unknown };
}

function connectionOf(handle: Handle): unknown {
  // A model of Prisma can have any of these names, but none of these methods.
  const { queryRunner, client, session } = handle.getTransactionContext?.() ?? handle;
  return queryRunner?.connect?.() ?? client?.acquireConnection?.() ?? session?.client;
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

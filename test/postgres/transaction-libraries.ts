import type { EntityManager as MikroOrmManager } from '@mikro-orm/postgresql';
import type { NodePgDatabase } from 'drizzle-orm/node-postgres';
import type { Knex } from 'knex';
import type { ControlledTransaction, Kysely } from 'kysely';
import type { PoolClient } from 'pg';
import type { Transaction } from 'sequelize';
import type { EntityManager } from 'typeorm';
import {
  drizzleTransaction,
  knexTransaction,
  kyselyTransaction,
  mikroOrmTransaction,
  type OutboxTransaction,
  pgTransaction,
  prismaTransaction,
  sequelizeTransaction,
  typeOrmTransaction,
} from '../../src/index.js';
import { available, load } from '../library-versions/library-set.js';
import { close, generate, openPrisma8, type PrismaClient } from '../library-versions/prisma-clients.js';

type Work<Handle> = (handle: Handle) => Promise<unknown>;

/** A library's own transactions and savepoints. By default, all transactions use the same connection. */
export interface TransactionLibrary<Handle = unknown> {
  /** Whether a late call fails on the server, which aborts the next transaction. */
  readonly abortsOthers?: boolean;
  /** What the application uses outside a transaction, if the adapter can tell that from a transaction. */
  readonly client?: unknown;
  /** What `trackTransactions` takes, if it supports the library. */
  readonly trackable?: unknown;
  transaction(work: Work<Handle>): Promise<unknown>;
  savepoint(handle: Handle, work: Work<Handle>): Promise<unknown>;
  /** Runs a statement of the application, without the adapter. */
  run(handle: Handle, text: string): Promise<unknown>;
  adapt(handle: Handle): OutboxTransaction;
  close(): Promise<unknown>;
}

const HANG_MS = 60_000;
let savepointCount = 0;

/** A savepoint stays after its rollback. With the same name, it would take the rollback of the one around it. */
function newSavepointName(): string {
  return `s${(savepointCount += 1)}`;
}

function savepointStatements(): string[] {
  const name = newSavepointName();
  return [`SAVEPOINT ${name}`, `RELEASE ${name}`, `ROLLBACK TO ${name}`];
}

async function between(
  run: (text: string) => Promise<unknown>,
  [begin, commit, rollback]: string[],
  work: () => Promise<unknown>,
) {
  await run(begin!);
  try {
    await work();
    await run(commit!);
  } catch (error) {
    await run(rollback!);
    throw error;
  }
}

async function poolOf(connectionString: string, max: number) {
  const { Pool } = await load('pg');
  return new Pool({ connectionString, max });
}

async function pg(url: string, max = 1): Promise<TransactionLibrary<PoolClient>> {
  const pool = await poolOf(url, max);
  return {
    async transaction(work) {
      const client = await pool.connect();
      await between(
        (text) => client.query(text),
        ['BEGIN', 'COMMIT', 'ROLLBACK'],
        () => work(client),
      ).finally(() => client.release());
    },
    savepoint: (client, work) =>
      between(
        (text) => client.query(text),
        savepointStatements(),
        () => work(client),
      ),
    run: (client, text) => client.query(text),
    adapt: pgTransaction,
    client: pool,
    close: () => pool.end(),
  };
}

async function kysely(url: string, packageName: string, max: number) {
  const { Kysely, PostgresDialect, sql } = await load(packageName);
  const db: Kysely<object> = new Kysely({ dialect: new PostgresDialect({ pool: await poolOf(url, max) }) });
  const run = (trx: Kysely<object>, text: string) => sql.raw(text).execute(trx);
  const library: TransactionLibrary<Kysely<object>> = {
    transaction: (work) => db.transaction().execute(work),
    savepoint: (trx, work) =>
      between(
        (text) => run(trx, text),
        savepointStatements(),
        () => work(trx),
      ),
    run,
    adapt: kyselyTransaction,
    client: db,
    close: () => db.destroy(),
  };
  return { db, library };
}

/** Kysely has `startTransaction` from version 0.28. */
async function controlledKysely(
  url: string,
  packageName: string,
  max: number,
): Promise<TransactionLibrary<ControlledTransaction<object>>> {
  const { db, library } = await kysely(url, packageName, max);
  return {
    ...library,
    async transaction(work) {
      const trx = await db.startTransaction().execute();
      await work(trx).then(
        () => trx.commit().execute(),
        (error: unknown) =>
          trx
            .rollback()
            .execute()
            .then(() => Promise.reject(error)),
      );
    },
    async savepoint(outer, work) {
      const name = newSavepointName();
      const trx = await outer.savepoint(name).execute();
      await work(trx as never).then(
        () => trx.releaseSavepoint(name).execute(),
        (error: unknown) =>
          trx
            .rollbackToSavepoint(name)
            .execute()
            .then(() => Promise.reject(error)),
      );
    },
  };
}

async function drizzleOf(db: NodePgDatabase): Promise<TransactionLibrary<NodePgDatabase>> {
  const { sql } = await load('drizzle-orm');
  return {
    transaction: (work) => db.transaction(work),
    savepoint: (tx, work) => tx.transaction(work),
    run: (tx, text) => tx.execute(sql.raw(text)),
    adapt: (tx) => drizzleTransaction(tx, sql),
    client: db,
    close: () => db.$client.end(),
  };
}

export const TRANSACTION_LIBRARIES = available<(url: string, connections?: number) => Promise<TransactionLibrary>>({
  pg: ['pg', pg],
  'an adapter that returns nothing': [
    'pg',
    async (url, max = 1) => ({
      ...(await pg(url, max)),
      abortsOthers: true,
      client: undefined,
      adapt: (client: PoolClient) => ({ query: async (text, values) => void (await client.query(text, [...values])) }),
    }),
  ],
  TypeORM: [
    'typeorm',
    async (url, max = 1): Promise<TransactionLibrary<EntityManager>> => {
      const { DataSource } = await load('typeorm');
      const source = await new DataSource({ type: 'postgres', url, poolSize: max }).initialize();
      return {
        transaction: (work) => source.transaction(work),
        savepoint: (manager, work) => manager.transaction(work),
        run: (manager, text) => manager.query(text),
        adapt: typeOrmTransaction,
        client: source.manager,
        trackable: source,
        close: () => source.destroy(),
      };
    },
  ],
  Knex: [
    'knex',
    async (url, max = 1): Promise<TransactionLibrary<Knex.Transaction>> => {
      const { knex } = await load('knex');
      const db = knex({ client: 'pg', connection: url, pool: { min: 0, max } });
      return {
        transaction: (work) => db.transaction(work),
        savepoint: (trx, work) => trx.transaction(work),
        run: (trx, text) => trx.raw(text),
        adapt: knexTransaction,
        client: db,
        close: () => db.destroy(),
      };
    },
  ],
  Drizzle: [
    'drizzle-orm',
    async (url, max = 1): Promise<TransactionLibrary<NodePgDatabase>> => {
      const { drizzle } = await load('drizzle-orm/node-postgres');
      return drizzleOf(drizzle(await poolOf(url, max)));
    },
  ],
  'Drizzle on postgres.js': [
    'postgres',
    async (url, max = 1): Promise<TransactionLibrary<NodePgDatabase>> => {
      const { default: postgres } = await load('postgres');
      const { drizzle } = await load('drizzle-orm/postgres-js');
      return drizzleOf(drizzle(postgres(url, { max })));
    },
  ],
  MikroORM: [
    '@mikro-orm/postgresql',
    async (url, max = 1): Promise<TransactionLibrary<MikroOrmManager>> => {
      const { MikroORM } = await load('@mikro-orm/postgresql');
      const discovery = { warnWhenNoEntities: false };
      const orm = await MikroORM.init({ clientUrl: url, entities: [], discovery, pool: { min: 0, max } });
      return {
        transaction: (work) => orm.em.fork().transactional(work),
        savepoint: (em, work) => em.transactional(work),
        run: (em, text) => em.execute(text),
        adapt: mikroOrmTransaction,
        client: orm.em.fork(),
        close: () => orm.close(),
      };
    },
  ],
  Kysely: ['kysely', async (url, max = 1) => (await kysely(url, 'kysely', max)).library],
  "Kysely 0.28's startTransaction": ['kysely-0.28', (url, max = 1) => controlledKysely(url, 'kysely-0.28', max)],
  Sequelize: [
    'sequelize',
    async (url, max = 1): Promise<TransactionLibrary<Transaction>> => {
      const { Sequelize } = await load('sequelize');
      const sequelize = new Sequelize(url, { logging: false, pool: { max } });
      return {
        transaction: (work) => sequelize.transaction(work),
        // Sequelize 6 repeats the names of savepoints on each level, and renames a savepoint after the one inside it.
        // Its rollback would stop at the inner one, and keep rows, with or without mmmq.
        savepoint(transaction, work) {
          const { name, savepoints } = transaction;
          return sequelize
            .transaction({ transaction }, (inner) => work(Object.assign(inner, { savepoints })))
            .finally(() => Object.assign(transaction, { name }));
        },
        run: (transaction, text) => sequelize.query(text, { transaction }),
        adapt: sequelizeTransaction,
        client: sequelize,
        close: () => sequelize.close(),
      };
    },
  ],
  Prisma: [
    'prisma',
    async (url, max = 1): Promise<TransactionLibrary<PrismaClient>> => {
      const generated = await generate(url, { max });
      const run = (tx: PrismaClient, text: string) => tx.$executeRawUnsafe(text);
      return {
        transaction: (work) => generated.client.$transaction(work, { maxWait: HANG_MS, timeout: HANG_MS }),
        // Prisma 6 has no nested transactions.
        savepoint: (tx, work) =>
          tx.$transaction?.(work) ??
          between(
            (text) => run(tx, text),
            savepointStatements(),
            () => work(tx),
          ),
        run,
        adapt: prismaTransaction,
        client: generated.client,
        trackable: generated.client,
        close: () => close(generated),
      };
    },
  ],
  'Prisma 8': [
    '@prisma/orm-postgres',
    async (url, max = 1) => {
      const db = await openPrisma8(url, { max });
      return {
        transaction: (work) => db.transaction(work),
        savepoint: (tx, work) => tx.transaction(work),
        run: (tx, text) => tx.execute(tx.raw.sql([text]).affectedCount().build()),
        adapt: prismaTransaction,
        client: db,
        trackable: db,
        close: () => db.close(),
      };
    },
  ],
});

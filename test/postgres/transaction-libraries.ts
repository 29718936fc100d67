import { type EntityManager as MikroOrmManager, MikroORM } from '@mikro-orm/postgresql';
import { sql } from 'drizzle-orm';
import { drizzle, type NodePgDatabase } from 'drizzle-orm/node-postgres';
import { type Knex, knex } from 'knex';
import { Kysely, sql as kyselySql, PostgresDialect } from 'kysely';
import { Pool, type PoolClient } from 'pg';
import { Sequelize, type Transaction } from 'sequelize';
import { DataSource, type EntityManager } from 'typeorm';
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
} from '../../src/common/postgres/index.js';
import { close, generate } from '../outbox/support/libraries/prisma.library.js';

type Work<Handle> = (handle: Handle) => Promise<unknown>;

/** A library's own transactions and savepoints. Each transaction gets the connection of the one before it. */
export interface TransactionLibrary<Handle = unknown> {
  transaction(work: Work<Handle>): Promise<unknown>;
  savepoint(handle: Handle, work: Work<Handle>): Promise<unknown>;
  adapt(handle: Handle): OutboxTransaction;
  close(): Promise<unknown>;
}

const SAVEPOINT = ['SAVEPOINT s', 'RELEASE s', 'ROLLBACK TO s'];

async function between(client: PoolClient, [begin, commit, rollback]: string[], work: Work<PoolClient>) {
  await client.query(begin!);
  try {
    await work(client);
    await client.query(commit!);
  } catch (error) {
    await client.query(rollback!);
    throw error;
  }
}

function pg(url: string): TransactionLibrary<PoolClient> {
  const pool = new Pool({ connectionString: url, max: 1 });
  return {
    async transaction(work) {
      const client = await pool.connect();
      await between(client, ['BEGIN', 'COMMIT', 'ROLLBACK'], work).finally(() => client.release());
    },
    savepoint: (client, work) => between(client, SAVEPOINT, work),
    adapt: pgTransaction,
    close: () => pool.end(),
  };
}

export const HIDING_ADAPTER = 'an adapter that returns nothing';

export const TRANSACTION_LIBRARIES: Record<string, (url: string) => Promise<TransactionLibrary>> = {
  pg: async (url) => pg(url),
  [HIDING_ADAPTER]: async (url) => ({
    ...pg(url),
    adapt: (client: PoolClient) => ({ query: async (text, values) => void (await client.query(text, [...values])) }),
  }),
  async TypeORM(url): Promise<TransactionLibrary<EntityManager>> {
    const source = await new DataSource({ type: 'postgres', url, poolSize: 1 }).initialize();
    return {
      transaction: (work) => source.transaction(work),
      savepoint: (manager, work) => manager.transaction(work),
      adapt: typeOrmTransaction,
      close: () => source.destroy(),
    };
  },
  async Knex(url): Promise<TransactionLibrary<Knex.Transaction>> {
    const db = knex({ client: 'pg', connection: url, pool: { min: 0, max: 1 } });
    return {
      transaction: (work) => db.transaction(work),
      savepoint: (trx, work) => trx.transaction(work),
      adapt: knexTransaction,
      close: () => db.destroy(),
    };
  },
  async Drizzle(url): Promise<TransactionLibrary<NodePgDatabase>> {
    const db = drizzle(new Pool({ connectionString: url, max: 1 }));
    return {
      transaction: (work) => db.transaction(work),
      savepoint: (tx, work) => tx.transaction(work),
      adapt: (tx) => drizzleTransaction(tx, sql),
      close: () => db.$client.end(),
    };
  },
  async MikroORM(url): Promise<TransactionLibrary<MikroOrmManager>> {
    const discovery = { warnWhenNoEntities: false };
    const orm = await MikroORM.init({ clientUrl: url, entities: [], discovery, pool: { min: 0, max: 1 } });
    return {
      transaction: (work) => orm.em.fork().transactional(work),
      savepoint: (em, work) => em.transactional(work),
      adapt: mikroOrmTransaction,
      close: () => orm.close(),
    };
  },
  async Kysely(url): Promise<TransactionLibrary<Kysely<object>>> {
    const pool = new Pool({ connectionString: url, max: 1 });
    const db = new Kysely<object>({ dialect: new PostgresDialect({ pool }) });
    const clientOf = (trx: Kysely<object>) => ({ query: (text: string) => kyselySql.raw(text).execute(trx) });
    return {
      transaction: (work) => db.transaction().execute(work),
      savepoint: (trx, work) => between(clientOf(trx) as never, SAVEPOINT, () => work(trx)),
      adapt: kyselyTransaction,
      close: () => db.destroy(),
    };
  },
  async Sequelize(url): Promise<TransactionLibrary<Transaction>> {
    const sequelize = new Sequelize(url, { logging: false, pool: { max: 1 } });
    return {
      transaction: (work) => sequelize.transaction(work),
      savepoint: (transaction, work) => sequelize.transaction({ transaction }, work),
      adapt: sequelizeTransaction,
      close: () => sequelize.close(),
    };
  },
  async Prisma(url) {
    const generated = await generate(url);
    type Client = typeof generated.client;
    return {
      transaction: (work) => generated.client.$transaction(work),
      savepoint: (tx: Client, work) => tx.$transaction(work),
      adapt: (tx: Client) => prismaTransaction(tx),
      close: () => close(generated),
    };
  },
};

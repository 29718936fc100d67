import { EntitySchema as MikroOrmSchema } from '@mikro-orm/core';
import { type EntityManager as MikroOrmManager, MikroORM } from '@mikro-orm/postgresql';
import { sql } from 'drizzle-orm';
import { drizzle, type NodePgDatabase } from 'drizzle-orm/node-postgres';
import { type Knex, knex } from 'knex';
import { Kysely, sql as kyselySql, ParseJSONResultsPlugin, PostgresDialect } from 'kysely';
import { Pool, type PoolClient } from 'pg';
import { DataTypes, Sequelize, type Transaction as SequelizeTransaction } from 'sequelize';
import { DataSource, type EntityManager } from 'typeorm';
import {
  drizzleTransactions,
  type InboxTransactions,
  knexTransactions,
  kyselyTransactions,
  mikroOrmTransactions,
  pgTransactions,
  prismaTransactions,
  sequelizeTransactions,
  typeOrmTransactions,
} from '../../../src/inbox/index.js';
import { close, generate } from '../../outbox/support/libraries/prisma.library.js';

/** A database library, used through the handle that a listener receives. */
export interface Library {
  readonly transactions: InboxTransactions;
  /** Inserts into `shop_order` in the library's own way. */
  save(transaction: never, id: string): Promise<unknown>;
  run(transaction: never, text: string): Promise<unknown>;
  close(): Promise<unknown>;
}

const INSERT = `INSERT INTO shop_order VALUES ($1, 'tea')`;

function poolOf(connectionString: string): Pool {
  return new Pool({ connectionString }).on('error', () => undefined);
}

export function pgLibrary(url: string): Library {
  const pool = poolOf(url);
  return {
    transactions: pgTransactions(pool),
    save: (client: PoolClient, id) => client.query(INSERT, [id]),
    run: (client: PoolClient, text) => client.query(text),
    close: () => pool.end(),
  };
}

export const LIBRARIES: Readonly<Record<string, (url: string) => Library | Promise<Library>>> = {
  pg: pgLibrary,
  async TypeORM(url) {
    const source = await new DataSource({ type: 'postgres', url }).initialize();
    return {
      transactions: typeOrmTransactions(source),
      save: (manager: EntityManager, id) => manager.query(INSERT, [id]),
      run: (manager: EntityManager, text) => manager.query(text),
      close: () => source.destroy(),
    };
  },
  Knex(url) {
    const db = knex({ client: 'pg', connection: url, log: { warn: () => undefined } });
    return {
      transactions: knexTransactions(db),
      save: (trx: Knex.Transaction, id) => trx('shop_order').insert({ id, item: 'tea' }),
      run: (trx: Knex.Transaction, text) => trx.raw(text),
      close: () => db.destroy(),
    };
  },
  Drizzle(url) {
    const db = drizzle(poolOf(url));
    return {
      transactions: drizzleTransactions(db, sql),
      save: (tx: NodePgDatabase, id) => tx.execute(sql`INSERT INTO shop_order VALUES (${id}, 'tea')`),
      run: (tx: NodePgDatabase, text) => tx.execute(sql.raw(text)),
      close: () => db.$client.end(),
    };
  },
  async MikroORM(url) {
    const order = new MikroOrmSchema<{ id: string; item: string }>({
      name: 'ShopOrder',
      properties: { id: { type: 'string', primary: true }, item: { type: 'string' } },
    });
    const orm = await MikroORM.init({ clientUrl: url, entities: [order] });
    return {
      transactions: mikroOrmTransactions(orm.em),
      // Not flushed here, so the insert comes after the listener has returned.
      save: async (em: MikroOrmManager, id) => void em.persist(em.create(order, { id, item: 'tea' })),
      run: (em: MikroOrmManager, text) => em.execute(text),
      close: () => orm.close(),
    };
  },
  Kysely(url) {
    type Shop = Kysely<{ shop_order: { id: string; item: string } }>;
    const pool = poolOf(url);
    // The plugin would parse the inbox's own rows, which are JSON text.
    const db: Shop = new Kysely({ dialect: new PostgresDialect({ pool }), plugins: [new ParseJSONResultsPlugin()] });
    return {
      transactions: kyselyTransactions(db, pool),
      save: (trx: Shop, id) => trx.insertInto('shop_order').values({ id, item: 'tea' }).execute(),
      run: (trx: Shop, text) => kyselySql.raw(text).execute(trx),
      close: () => db.destroy(),
    };
  },
  Sequelize(url) {
    const sequelize = new Sequelize(url, { logging: false });
    const columns = { id: { type: DataTypes.TEXT, primaryKey: true }, item: DataTypes.TEXT };
    const order = sequelize.define('order', columns, { tableName: 'shop_order', timestamps: false });
    return {
      transactions: sequelizeTransactions(sequelize),
      save: (transaction: SequelizeTransaction, id) => order.create({ id, item: 'tea' }, { transaction }),
      run: (transaction: SequelizeTransaction, text) => sequelize.query(text, { transaction }),
      close: () => sequelize.close(),
    };
  },
  async Prisma(url) {
    const generated = await generate(url);
    type Transaction = typeof generated.client;
    return {
      transactions: prismaTransactions(generated.client as never),
      save: (tx: Transaction, id) => tx.shopOrder.create({ data: { id, item: 'tea' } }),
      run: (tx: Transaction, text) => tx.$executeRawUnsafe(text),
      close: () => close(generated),
    };
  },
};

import type { Job, Queue } from 'bullmq';
import type { Kysely } from 'kysely';
import { type MessageDraft, trackTransactions, type TransactionalPublisher } from 'mmmq';
import { completeInTransaction, inTransaction } from 'mmmq/bullmq';
import { kyselyTransactions, sequelizeTransactions } from 'mmmq/inbox';
import { kyselyTransaction, type OutboxTransaction, sequelizeTransaction } from 'mmmq/outbox';
import { defineTopic } from 'mmmq/producer';
import type { Pool } from 'pg';
import type { Sequelize } from 'sequelize';
import type { DataSource } from 'typeorm';

const order = defineTopic<{ id: number }>('order');
const note = defineTopic<string>('note');

export async function publishes(publisher: TransactionalPublisher, tx: OutboxTransaction, drafts: MessageDraft[]) {
  await publisher.publish({ topic: order, content: { id: 1 }, delayMs: 5 });
  await publisher.publish(tx, { topic: order, content: { id: 1 } });
  await publisher.publishAll([
    { topic: order, content: { id: 1 } },
    { topic: note, content: 'a' },
    { topic: 'untyped', content: 1 },
  ]);
  await publisher.publishAll([1, 2].map((id) => ({ topic: order, content: { id } })));
  await publisher.publishAll(drafts);
  await publisher.publishAll(tx, drafts);
  // @ts-expect-error the id is a number
  await publisher.publish({ topic: order, content: { id: '1' } });
  // @ts-expect-error the id is missing
  await publisher.publish(tx, { topic: order, content: {} });
  // @ts-expect-error the content belongs to another topic
  await publisher.publishAll([{ topic: note, content: { id: 1 } }]);
  const mistyped = ['1'].map((id) => ({ topic: order, content: { id } }));
  // @ts-expect-error the id is a number
  await publisher.publishAll(tx, mistyped);
}

export async function jobs(queue: Queue<{ id: number }>, job: Job<unknown, string>, tx: OutboxTransaction) {
  await inTransaction(queue).add('a', { id: 1 });
  await completeInTransaction(job);
  await completeInTransaction(job, 'done');
  await completeInTransaction(job, tx);
  await completeInTransaction(job, tx, 'done');
  // @ts-expect-error the id is a number
  await inTransaction(queue).add('a', { id: '1' });
}

export async function adapters(db: Kysely<{ orders: { id: number } }>, pool: Pool, sequelize: Sequelize) {
  await db.transaction().execute(async (trx) => kyselyTransaction(trx));
  kyselyTransaction(await db.startTransaction().execute());
  kyselyTransactions(db, pool);
  await sequelize.transaction(async (transaction) => sequelizeTransaction(transaction));
  sequelizeTransaction(sequelize);
  sequelizeTransactions(sequelize);
}

export function tracked(source: DataSource, sequelize: Sequelize): DataSource {
  // @ts-expect-error it needs withTransaction
  trackTransactions(sequelize);
  return trackTransactions(source);
}

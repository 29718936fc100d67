import { mkdtempSync } from 'node:fs';
import { ContractCatalogue } from 'mmmq/contracts';
import { DiskQueue } from 'mmmq/disk-queue';
import { KafkaModule } from 'mmmq/kafka';
import { KafkaConsumerModule } from 'mmmq/kafka-consumer';
import { OutboxDatabase } from 'mmmq/outbox';
import { TestingBroker } from 'mmmq/testing';

const DATABASE = {
  connectionString: process.env['DATABASE_URL'] ?? '',
  schema: 'mmmq_outbox',
  applicationName: 'orders',
  maxConnections: 1,
  connectTimeoutMs: 30_000,
  lockTimeoutMs: 30_000,
  statementTimeoutMs: 30_000,
  queryTimeoutMs: 30_000,
};

/** Uses each subpath that the application does not, as far as it loads a package or a file. */
export async function useOtherSubpaths(): Promise<Record<string, unknown>> {
  const queue = await DiskQueue.open({ dir: mkdtempSync('queue-'), name: 'orders' });
  await queue.put(Buffer.from('one'));
  const { depth } = queue;
  await queue.close();

  const broker = await TestingBroker.start();
  const { offset } = await broker.produce('order.created', 1);
  await broker.close();

  const database = OutboxDatabase.open(DATABASE, () => undefined);
  const rows = await database.run({ name: 'one', text: 'SELECT 1 AS one' });
  await database.close();

  const contracts = (await ContractCatalogue.compile({})) instanceof ContractCatalogue;
  return { depth, offset, rows, contracts, kafka: KafkaModule.name, kafkaConsumer: KafkaConsumerModule.name };
}

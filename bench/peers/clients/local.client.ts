import { mkdtemp } from 'node:fs/promises';
import { join } from 'node:path';
import { Module, type INestApplicationContext } from '@nestjs/common';
import { NestFactory } from '@nestjs/core';
import { PACKAGE_DIST } from '../../harness/package-dist.js';
import type { Client, Committed, ConnectTo, Handling } from '../generator/client.js';
import { keyedObject, TOPIC, type NumberedMessage } from '../generator/numbered-message.js';

type Consumer = typeof import('../../../dist/consumer/index.js');
type Producers = typeof import('../../../dist/producer/index.js');

const { MessageListener, RetryLater } = (await import(join(PACKAGE_DIST, 'consumer/index.js'))) as Consumer;
const { Producer } = (await import(join(PACKAGE_DIST, 'producer/index.js'))) as Producers;
const { LocalModule } = (await import(
  join(PACKAGE_DIST, 'local/index.js')
)) as typeof import('../../../dist/local/index.js');

const FAILING_KEY = 'failing';
const BACKLOG_BATCH = 1_000;

class Listener {
  committed: Committed = () => {};

  @MessageListener(TOPIC)
  handle({ number }: NumberedMessage['content'], { key }: { readonly key?: string | undefined }): void {
    if (key === FAILING_KEY) throw new RetryLater(1_000);
    this.committed([Number(number)]);
  }
}

/**
 * The broker, the producer and an empty listener in the generator's own process. A message counts when its listener
 * returns. That equals the rate of commits, because the dispatcher reuses no permit before its commit.
 */
class LocalClient implements Client {
  constructor(private readonly app: INestApplicationContext) {}

  publish(number: number): Promise<void> {
    return this.publishMany([number]);
  }

  async publishMany(numbers: readonly number[], key?: string): Promise<void> {
    const results = await this.app.get(Producer).produceBatch(numbers.map((number) => keyedObject(number, key)));
    for (const { error } of results) if (error !== undefined) throw error;
  }

  async consume(committed: Committed): Promise<void> {
    this.app.get(Listener).committed = committed;
  }

  remove(): Promise<void> {
    return this.app.close();
  }
}

export const connectTo: ConnectTo = async ({ directory = '', handling }) => {
  const { concurrency, failingBacklog = 0 } = handling as Handling;
  const storage = { rootDir: await mkdtemp(join(directory, 'local-')) };

  @Module({
    imports: [LocalModule.forRoot({ storage, delivery: { order: 'key', concurrency } })],
    providers: [Listener],
  })
  class AppModule {}

  const client = new LocalClient(await NestFactory.createApplicationContext(AppModule, { logger: ['error'] }));
  const batch = Array.from({ length: BACKLOG_BATCH }, (_, number) => number);
  for (let count = 0; count < failingBacklog; count += BACKLOG_BATCH) await client.publishMany(batch, FAILING_KEY);
  return client;
};

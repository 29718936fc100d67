import { describe, expect, it } from '@jest/globals';
import { Injectable, type INestApplicationContext, Module } from '@nestjs/common';
import { NestFactory } from '@nestjs/core';
import { MessageListener } from '../../src/consumer/index.js';
import { LocalModule } from '../../src/local/index.js';
import { Producer } from '../../src/producer/index.js';
import { untilTrue } from '../support/postgres-engine.js';
import { PostgresServer } from '../support/postgres-server.js';

const heard: unknown[] = [];

@Injectable()
class Listeners {
  @MessageListener('order.*')
  on(content: unknown): void {
    heard.push(content);
  }
}

function replica(url: string): Promise<INestApplicationContext> {
  const postgres = { url, timeoutMs: 30_000, leaseMs: 60_000 };
  @Module({ imports: [LocalModule.forRoot({ engine: 'postgres', postgres })], providers: [Listeners] })
  class AppModule {}
  return NestFactory.createApplicationContext(AppModule, { logger: false, abortOnError: false });
}

describe('LocalModule on PostgreSQL', () => {
  it('calls one listener among the replicas, and hands over at a shutdown without waiting for the lease', async () => {
    const server = await PostgresServer.start();
    const url = await server.createDatabase();
    const [first, second] = await Promise.all([replica(url), replica(url)]);
    const publish = async (...contents: string[]): Promise<void> => {
      for (const content of contents) await second.get(Producer).produce(`order.${content[0]}`, content);
    };
    try {
      await publish('a1', 'b1');
      await untilTrue(() => heard.length >= 2);
      await first.close();
      await publish('a2', 'b2');
      await untilTrue(() => heard.includes('a2') && heard.includes('b2'));
      expect(heard.toSorted()).toEqual(['a1', 'a2', 'b1', 'b2']);
    } finally {
      await Promise.all([first.close(), second.close()]);
      await server.stop();
    }
  });
});

import { describe, expect, it } from '@jest/globals';
import { Injectable, type INestApplicationContext, Module, type Type } from '@nestjs/common';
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

const blocked: string[] = [];

@Injectable()
class BlockingListeners {
  @MessageListener('report')
  compute(content: string): void {
    blocked.push(content);
    Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 2500);
    if (content === 'fails') throw new Error('no');
  }

  @MessageListener('dlq.**')
  onDeadLetter(): void {
    blocked.push('dead letter');
  }
}

function replica(url: string, listeners: Type = Listeners, leaseMs = 60_000): Promise<INestApplicationContext> {
  const postgres = { url, timeoutMs: 30_000, leaseMs };
  @Module({
    imports: [LocalModule.forRoot({ engine: 'postgres', postgres, delivery: { maxResends: 0 } })],
    providers: [listeners],
  })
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

  it('counts the verdicts of a listener that blocks the event loop past the lease', async () => {
    const server = await PostgresServer.start();
    const app = await replica(await server.createDatabase(), BlockingListeners, 2000);
    try {
      await Promise.all(['succeeds', 'fails'].map((content) => app.get(Producer).produce('report', content)));
      await untilTrue(() => blocked.length >= 3);
      expect(blocked).toEqual(['succeeds', 'fails', 'dead letter']);
    } finally {
      await app.close();
      await server.stop();
    }
  });
});

import { setTimeout } from 'node:timers/promises';
import { setFlagsFromString } from 'node:v8';
import { runInNewContext } from 'node:vm';
import { type INestApplicationContext, Module } from '@nestjs/common';
import { NestFactory } from '@nestjs/core';
import { type MessageContext, MessageListener } from 'mmmq/consumer';
import { LocalModule } from 'mmmq/local';
import { Producer } from 'mmmq/producer';
import { serveCalls } from './called-program.js';
import type { FailingApplicationCalls, FailingApplicationInput } from './failing-application.js';
import { programInput } from './program.js';

const TOPIC = 'mail.requested';
const BATCH = 1_000;
const DAY_MS = 86_400_000;

type Kind = 'healthy' | 'failing';

const { rootDir, order, hasRecovered } = programInput<FailingApplicationInput>();
const calls = { healthy: 0, failing: 0 };
let published = 0;
let app: INestApplicationContext;

class Listener {
  @MessageListener(TOPIC)
  handle(kind: Kind, { offset }: MessageContext): void {
    calls[kind] += 1;
    if (kind === 'healthy' || hasRecovered) return;
    if (calls.failing <= published) throw new Error('the mail server is down');
    process.stderr.write(`offset ${offset} was tried again before it was due`, () => process.exit(1));
  }
}

const waitMs = hasRecovered ? 1 : DAY_MS;
const delivery = { order, concurrency: 64, backoff: { initialMs: waitMs, maxMs: waitMs } };

@Module({ imports: [LocalModule.forRoot({ storage: { rootDir }, delivery })], providers: [Listener] })
class AppModule {}

/** @param before runs first, and is timed too */
async function secondsUntil(kind: Kind, count: number, before?: () => Promise<void>): Promise<number> {
  const [startMs, end] = [performance.now(), calls[kind] + count];
  await before?.();
  while (calls[kind] < end) await setTimeout(10);
  return (performance.now() - startMs) / 1_000;
}

async function publish(kind: Kind, count: number): Promise<void> {
  for (let left = count; left > 0; left -= BATCH) {
    const messages = Array.from({ length: Math.min(BATCH, left) }, (_, index) => {
      const key = `${kind}-${kind === 'failing' ? (published += 1) : index}`;
      return { topic: TOPIC, key, content: kind };
    });
    for (const { error } of await app.get(Producer).produceBatch(messages)) if (error !== undefined) throw error;
  }
}

async function liveBytes(): Promise<number> {
  setFlagsFromString('--expose-gc');
  const collect = runInNewContext('gc') as () => void;
  // Buffers are freed in the background, after the collection that finds them.
  for (let round = 0; round < 3; round += 1) {
    await setTimeout(100);
    collect();
  }
  const { heapUsed, external } = process.memoryUsage();
  return heapUsed + external;
}

serveCalls<FailingApplicationCalls>({
  start: async () => void (app = await NestFactory.createApplicationContext(AppModule, { logger: false })),
  deliverHealthy: (count) => secondsUntil('healthy', count, () => publish('healthy', count)),
  deliverFailing: (count) => secondsUntil('failing', count, () => publish('failing', count)),
  awaitRetries: (count) => secondsUntil('failing', count),
  liveBytes,
  close: () => app.close(),
});

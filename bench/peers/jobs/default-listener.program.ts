import { join } from 'node:path';
import { setTimeout } from 'node:timers/promises';
import { Module } from '@nestjs/common';
import { NestFactory } from '@nestjs/core';
import { serveCalls } from '../../harness/called-program.js';
import { PACKAGE_DIST } from '../../harness/package-dist.js';
import { programInput } from '../../harness/program.js';
import type { ListenerCalls, ListenerInput } from '../benchmarks/default-listener.benchmark.js';
import { DATA } from './library.js';
import { machineMs } from './member.js';

type Root = typeof import('../../../dist/index.js');
type Local = typeof import('../../../dist/local/index.js');

const { MessageListener, MmmqModule, Producer } = (await import(join(PACKAGE_DIST, 'index.js'))) as Root;
const { LocalModule } = (await import(join(PACKAGE_DIST, 'local/index.js'))) as Local;

const TOPIC = 'bench';
const BATCH = Array.from({ length: 500 }, () => ({ topic: TOPIC, content: DATA }));

const { module, store } = programInput<ListenerInput>();
const localOptions =
  'dir' in store ? { storage: { rootDir: store.dir } } : ({ engine: 'postgres', postgres: store } as const);
const mmmq =
  module === 'MmmqModule'
    ? MmmqModule.forRoot({ store: 'dir' in store ? store.dir : store.url })
    : LocalModule.forRoot(localOptions);

let onFilled!: () => void;
const filled = new Promise<void>((resolve) => (onFilled = resolve));
let handled = 0;

class Listener {
  @MessageListener(TOPIC, { name: 'bench' })
  async handle(): Promise<void> {
    await filled;
    handled += 1;
  }
}

@Module({ imports: [mmmq], providers: [Listener] })
class AppModule {}

const producer = (await NestFactory.createApplicationContext(AppModule, { logger: ['error'] })).get(Producer);

serveCalls<ListenerCalls>({
  async rate(count, warmUpMs, measureMs) {
    for (let stored = 0; stored < count; stored += BATCH.length) await producer.produceBatch(BATCH);
    onFilled();
    await setTimeout(warmUpMs);
    const [before, startMs] = [handled, machineMs()];
    await setTimeout(measureMs);
    if (handled >= count) throw new Error(`the backlog of ${count} messages did not last for the measurement`);
    return ((handled - before) / (machineMs() - startMs)) * 1_000;
  },
});

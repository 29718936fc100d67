// One process on a data directory. It runs each line of its input as a command, and answers with a line of JSON.
import { createInterface } from 'node:readline';
import { Queue, Worker } from 'bullmq';
import { mmmqConnection } from 'mmmq/bullmq';
import { DiskQueue } from 'mmmq/disk-queue';

const dir = process.argv.at(-1);
let queue;
let disk;
let events;
const heard = [];
const workers = [];
const mail = () => (queue ??= new Queue('mail', { connection: mmmqConnection({ dir }) }));

const COMMANDS = {
  async add(count) {
    for (let left = count; left > 0; left -= 1_000)
      await mail().addBulk(
        Array.from({ length: Math.min(left, 1_000) }, () => ({ name: 'welcome', data: { to: 'é' } })),
      );
  },
  async work() {
    workers.push(new Worker('mail', async (job) => job.data.to, { connection: mmmqConnection({ dir }) }));
    await workers.at(-1).waitUntilReady();
  },
  counts: () => mail().getJobCounts('waiting', 'completed'),
  /** Answers first, and then blocks its event loop for good. */
  block() {
    setTimeout(() => {
      console.log('{}');
      Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0);
    });
  },
  /** Starts a Nest application that shares the directory's topics. */
  async events(listens) {
    const modules = ['@nestjs/common', '@nestjs/core', 'mmmq/local', 'mmmq/consumer', 'mmmq/producer'];
    const [{ Module }, { NestFactory }, { LocalModule }, { MessageListener }, { Producer }] = await Promise.all(
      modules.map((name) => import(name)),
    );
    class Listener {
      handle(number) {
        heard.push(number);
      }
    }
    const { prototype } = Listener;
    MessageListener('orders')(prototype, 'handle', Object.getOwnPropertyDescriptor(prototype, 'handle'));
    const local = LocalModule.forRoot({ storage: { rootDir: dir }, shared: true });
    const AppModule = class {};
    Module({ imports: [local], providers: listens ? [Listener] : [] })(AppModule);
    const app = await NestFactory.createApplicationContext(AppModule, { logger: ['error'], abortOnError: false });
    events = { app, producer: app.get(Producer) };
  },
  publish: async (number) => (await events.producer.produce('orders', number)).offset,
  heard: () => heard,
  async lock() {
    disk = await DiskQueue.open({ dir, name: 'orders', syncEvery: 1, maxBytesPerFile: 64 });
  },
  async put(count) {
    for (let done = 0; done < count; done += 1) await disk.put(Buffer.from(`order ${done}`));
    return disk.depth;
  },
  async close() {
    await Promise.all(workers.map((worker) => worker.close()));
    await Promise.all([queue?.close(), disk?.close(), events?.app.close()]);
  },
};

for await (const line of createInterface({ input: process.stdin })) {
  const [name, argument] = JSON.parse(line);
  try {
    console.log(JSON.stringify({ result: await COMMANDS[name](argument) }));
  } catch (error) {
    console.log(JSON.stringify({ error: { code: error.code, message: error.message } }));
  }
}

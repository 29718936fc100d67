// Writes numbered items to a directory until it is ended, or prints those that the directory holds.
import { once } from 'node:events';
import { createServer } from 'node:http';
import { setTimeout } from 'node:timers/promises';

const { kind, dir, name, singleProcess, pauseMs = 5 } = JSON.parse(process.argv[2]);

const KINDS = {
  async jobs() {
    const [{ Queue }, { mmmqConnection }] = await Promise.all([import('bullmq'), import('mmmq/bullmq')]);
    const queue = new Queue('mail', { connection: mmmqConnection({ dir, singleProcess }) });
    return {
      write: (item) => queue.add(item, {}),
      read: async () => (await queue.getJobs()).map((job) => job.name),
      close: () => queue.close(),
    };
  },
  async topics() {
    const [{ NestFactory }, { LocalModule }, { Producer }] = await Promise.all(
      ['@nestjs/core', 'mmmq/local', 'mmmq/producer'].map((each) => import(each)),
    );
    const module = LocalModule.forRoot({ storage: { rootDir: dir, singleProcess }, producer: { deadlineMs: 5_000 } });
    const app = await NestFactory.createApplicationContext(module, { logger: ['error'], abortOnError: false });
    return { write: (item) => app.get(Producer).produce('order.created', item), close: () => app.close() };
  },
  async 'disk queue'() {
    const { DiskQueue } = await import('mmmq/disk-queue');
    const queue = await DiskQueue.open({ dir, name: kind === 'spool' ? 'producer' : 'items', singleProcess });
    const read = async () => {
      const items = [];
      for (let bytes; (bytes = await queue.take());) items.push(bytes.toString());
      return items;
    };
    return { write: (item) => queue.put(Buffer.from(item)), read, close: () => queue.close() };
  },
  async spool() {
    if (name === undefined) return KINDS['disk queue']();
    const { Producer } = await import('mmmq/producer');
    const down = createServer((_, response) => response.writeHead(503).end()).listen(0, '127.0.0.1');
    await once(down, 'listening');
    const broker = `http://127.0.0.1:${down.address().port}`;
    const producer = await Producer.open({ broker, deadlineMs: 200, spool: { dir, singleProcess } });
    return { write: (item) => producer.produce('order.created', item), close: () => producer.close() };
  },
};

const { write, read, close } = await KINDS[kind]();
let isEnding = name === undefined;
process.on('SIGTERM', () => (isEnding = true));
if (isEnding) console.log((await read()).join('\n'));
for (let number = 1; ; number += 1) {
  if (isEnding) break;
  const item = `<${name}${number}>`;
  console.log(
    await write(item).then(
      () => `stored ${item}`,
      (error) => `rejected: ${error.message}`,
    ),
  );
  await setTimeout(pauseMs);
}
await close().catch((error) => console.log(`not closed: ${error.message}`));
process.exit();

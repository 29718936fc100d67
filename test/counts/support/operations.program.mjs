// An application on the built package that performs one operation for each `GET /<operation>`. Its argument is JSON:
// the options of LocalModule as `local`, of MmmqModule as `mmmq`, or of mmmqConnection as `queues`.
import { once } from 'node:events';
import { createServer } from 'node:http';

const { local, mmmq, queues } = JSON.parse(process.argv[2]);
const many = (create) => Array.from({ length: 64 }, (_, index) => create(index));

async function messageOperations() {
  const { Module } = await import('@nestjs/common');
  const { NestFactory } = await import('@nestjs/core');
  const { LocalModule } = await import('mmmq/local');
  const { Producer } = await import('mmmq/producer');
  class AppModule {}
  const module = mmmq === undefined ? LocalModule.forRoot(local) : (await import('mmmq')).MmmqModule.forRoot(mmmq);
  Module({ imports: [module] })(AppModule);
  const producer = (await NestFactory.createApplicationContext(AppModule, { logger: ['error'] })).get(Producer);
  return {
    publish: () => producer.produce('order.created', {}),
    concurrentPublishes: () => Promise.all(many((id) => producer.produce('order.created', { id }))),
    batch: () => producer.produceBatch(many((id) => ({ topic: 'order.created', content: { id } }))),
  };
}

async function jobOperations() {
  const { Queue, Worker } = await import('bullmq');
  const { mmmqConnection } = await import('mmmq/bullmq');
  const connection = mmmqConnection(queues);
  const queue = new Queue('mail', { connection });
  const manual = new Worker('mail', null, { connection });
  await Promise.all([queue.waitUntilReady(), manual.waitUntilReady()]);
  const taken = [];
  let worker;
  let finishJob;
  let onJob;
  return {
    add: () => queue.add('mail', {}),
    concurrentAdds: () => Promise.all(many((id) => queue.add('mail', { id }))),
    bulk: () => queue.addBulk(many((id) => ({ name: 'mail', data: { id } }))),
    take: async () => taken.push(await manual.getNextJob('token', { block: false })),
    complete: () => taken.shift().moveToCompleted('sent', 'token', false),
    // Lets a worker finish its job, and waits until it runs the next one.
    process: () => {
      const run = () => new Promise((resolve) => ((finishJob = resolve), onJob()));
      worker ??= new Worker('mail', run, { connection });
      finishJob?.('sent');
      return new Promise((resolve) => (onJob = resolve));
    },
  };
}

const operations = await (queues === undefined ? messageOperations() : jobOperations());
const server = createServer((request, response) =>
  operations[request.url.slice(1)]().then(
    () => response.end(),
    (error) => response.writeHead(500).end(error.stack),
  ),
);
await once(server.listen(0, '127.0.0.1'), 'listening');
console.log(`ready on http://127.0.0.1:${server.address().port}`);

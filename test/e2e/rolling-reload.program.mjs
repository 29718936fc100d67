// A web application in a cluster of two. SIGUSR2 replaces its processes one by one, as `pm2 reload` does.
import cluster from 'node:cluster';
import { once } from 'node:events';
import { writeSync } from 'node:fs';
import { setTimeout } from 'node:timers/promises';

async function fork() {
  const worker = cluster.fork();
  const [{ port }] = await once(worker, 'listening');
  console.log(`listening on ${port}`);
  return worker;
}

/** When a server closes, Node and Nest drop each connection whose first request has not arrived, also without mmmq. */
function closeOnlyWithoutNewConnections(adapter) {
  const unread = new Set();
  adapter
    .getHttpServer()
    .on('connection', (socket) => unread.add(socket.once('close', () => unread.delete(socket))))
    .on('request', ({ socket }) => unread.delete(socket));
  const close = adapter.close.bind(adapter);
  adapter.close = async () => {
    while (unread.size > 0) await setTimeout(5);
    return close();
  };
}

if (cluster.isPrimary) {
  // Both start at the same moment, and race for the directory.
  const workers = await Promise.all([fork(), fork()]);
  cluster.on('exit', (_, code, signal) => console.log(`exited with ${signal ?? code}`));
  process.on('SIGUSR2', async () => {
    for (const old of workers.splice(0)) {
      workers.push(await fork());
      old.process.kill('SIGINT');
      await once(old, 'exit');
    }
    console.log('reloaded');
  });
  console.log('started');
} else {
  const { Controller, Inject, Module, Param, Post } = await import('@nestjs/common');
  const { NestFactory } = await import('@nestjs/core');
  const { MessageListener } = await import('../../dist/clients/consumer/index.js');
  const { OperationsModule } = await import('../../dist/index.js');
  const { LocalModule } = await import('../../dist/application/local/index.js');
  const { Producer } = await import('../../dist/clients/producer/index.js');

  class Orders {
    constructor(producer) {
      this.producer = producer;
    }

    async place(id) {
      await this.producer.produce('order.created', id);
      return { pid: process.pid };
    }

    mail(id) {
      writeSync(1, `handled ${id}\n`);
    }
  }
  const { prototype } = Orders;
  const decorate = (method, decorator) =>
    decorator(prototype, method, Object.getOwnPropertyDescriptor(prototype, method));
  Inject(Producer)(Orders, undefined, 0);
  Param('id')(prototype, 'place', 0);
  decorate('place', Post(':id'));
  decorate('mail', MessageListener('order.created'));
  Controller('orders')(Orders);

  class AppModule {
    // The primary can pass on a connection until it learns that this server has closed. If this process exited
    // before it handed that connection back, the request would hang.
    async onApplicationShutdown() {
      await once(cluster.worker.disconnect(), 'disconnect');
    }
  }
  const imports = [LocalModule.forRoot({ shared: true }), OperationsModule.forRoot({ devSignIn: true })];
  Module({ imports, controllers: [Orders] })(AppModule);
  const app = await NestFactory.create(AppModule, { logger: ['error'] });
  closeOnlyWithoutNewConnections(app.getHttpAdapter());
  await app.enableShutdownHooks().listen(Number(process.env.PORT), '127.0.0.1');
}

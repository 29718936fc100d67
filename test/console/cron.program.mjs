// An application whose cron method does what the file `behaviour` says. It prints the URL of its console.
import { appendFileSync, readFileSync } from 'node:fs';
import { Module } from '@nestjs/common';
import { NestFactory } from '@nestjs/core';
import { DurableCron, MmmqModule } from '../../dist/index.js';

class Digests {
  async send() {
    const behaviour = readFileSync('behaviour', 'utf8');
    appendFileSync('runs', `${behaviour}\n`);
    if (behaviour === 'fail') throw new Error('the table sales is missing');
    if (behaviour === 'hang') await new Promise(() => undefined);
  }
}
const descriptor = Object.getOwnPropertyDescriptor(Digests.prototype, 'send');
DurableCron('0 9 29 2 *', { name: 'digest', waitForCompletion: true })(Digests.prototype, 'send', descriptor);

const mmmq = MmmqModule.forRoot({
  store: process.env.STORE,
  handlers: { cron: { digest: { overdueAfterMs: 1 } } },
  console: { guards: [{ canActivate: () => true }] },
});
class AppModule {}
Module({ imports: [mmmq], providers: [Digests] })(AppModule);

const app = await NestFactory.create(AppModule, { abortOnError: false });
await app.enableShutdownHooks().listen(0, '127.0.0.1');
console.log(`ready at ${await app.getUrl()}/mmmq`);

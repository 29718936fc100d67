// An application with one queue. A job with `fails` fails until it is retried by an operator.
import { Module } from '@nestjs/common';
import { NestFactory } from '@nestjs/core';
import { Queue, Worker } from 'bullmq';
import { BrokerModule } from 'mmmq';
import { mmmqConnection } from 'mmmq/bullmq';
import { LocalModule } from 'mmmq/local';

const { kind, dir, postgres, fails = [], more = {}, removeOnFail, clockBehindMs = 0 } = JSON.parse(process.argv[2]);
const { now } = Date;
Date.now = () => now() - clockBehindMs;
const storage = { rootDir: dir, ...more };
const modules = {
  LocalModule: () => LocalModule.forRoot({ storage, lockWaitMs: 0 }),
  BrokerModule: () => BrokerModule.forRoot({ storage }),
};
class AppModule {}
Module({ imports: kind in modules ? [modules[kind]()] : [] })(AppModule);
const app = await NestFactory.createApplicationContext(AppModule, { logger: ['error', 'warn'] });

const connection = mmmqConnection(
  postgres ? { postgres, removeOnFail } : { dir, lockWaitMs: 0, removeOnFail, ...more },
);
const queue = new Queue('mail', { connection });
const send = async (job) => {
  if (fails.includes(job.id)) throw new Error('the mail server is down');
  console.log(`sent ${job.id}`);
};
const worker = new Worker('mail', send, { connection });
await worker.waitUntilReady();
for (const jobId of fails.slice()) {
  const failed = new Promise((resolve) => worker.once('failed', resolve));
  await queue.add('receipt', {}, { jobId });
  await failed;
}
fails.length = 0;
await queue.getJobCounts();
process.on('SIGTERM', async () => {
  await worker.close();
  await queue.close();
  await app.close();
});
console.log('ready');

import 'reflect-metadata';
import { createBullBoard } from '@bull-board/api';
import { BullMQAdapter } from '@bull-board/api/bullMQAdapter';
import { ExpressAdapter } from '@bull-board/express';
import { BullModule, getQueueToken } from '@nestjs/bullmq';
import { Module } from '@nestjs/common';
import { NestFactory } from '@nestjs/core';
import type { Queue } from 'bullmq';
import { mmmqConnection } from 'mmmq/bullmq';
import { ReportsController } from './reports.controller.js';
import { ReportsProcessor } from './reports.processor.js';

const connection = mmmqConnection({ dir: './job-queue-data', removeOnComplete: 1_000, removeOnFail: 1_000 });

@Module({
  imports: [
    BullModule.forRoot({ connection }), // was { host, port }
    BullModule.registerQueue({ name: 'reports' }),
  ],
  controllers: [ReportsController],
  providers: [ReportsProcessor],
})
class AppModule {}

const app = await NestFactory.create(AppModule, { logger: ['error', 'warn'] });
const reports = app.get<Queue>(getQueueToken('reports'));
await reports.waitUntilReady(); // rejects if the directory is unusable

const serverAdapter = new ExpressAdapter().setBasePath('/queues');
createBullBoard({ queues: [new BullMQAdapter(reports)], serverAdapter });
app.use('/queues', serverAdapter.getRouter());

app.enableShutdownHooks();
await app.listen(process.env['PORT'] ?? 3000, '127.0.0.1');
const url = await app.getUrl();
console.log(`Bull Board is at ${url}/queues`);
console.log(`curl ${url}/reports -H 'content-type: application/json' -d '{"pages":50}'`);

import 'reflect-metadata';
import { createBullBoard } from '@bull-board/api';
import { BullMQAdapter } from '@bull-board/api/bullMQAdapter';
import { ExpressAdapter } from '@bull-board/express';
import { BullModule, getQueueToken } from '@nestjs/bullmq';
import { Module } from '@nestjs/common';
import { NestFactory } from '@nestjs/core';
import type { Queue } from 'bullmq';
import { MmmqModule } from 'mmmq';
import { ReportsController } from './reports.controller.js';
import { ReportsProcessor } from './reports.processor.js';

@Module({
  imports: [
    // This was BullModule.forRoot({ connection: { host, port } }).
    MmmqModule.forRoot({
      store: './job-queue-data',
      defaults: '0.7',
      jobs: { removeOnComplete: 1_000, removeOnFail: 1_000 },
    }),
    BullModule.registerQueue({ name: 'reports' }),
  ],
  controllers: [ReportsController],
  providers: [ReportsProcessor],
})
class AppModule {}

const app = await NestFactory.create(AppModule, { logger: ['error', 'warn'] });
const reports = app.get<Queue>(getQueueToken('reports'));

const serverAdapter = new ExpressAdapter().setBasePath('/queues');
createBullBoard({ queues: [new BullMQAdapter(reports)], serverAdapter });
app.use('/queues', serverAdapter.getRouter());

app.enableShutdownHooks();
await app.listen(process.env['PORT'] ?? 3000, '127.0.0.1');
const url = await app.getUrl();
console.log(`Bull Board is at ${url}/queues`);
console.log(`curl ${url}/reports -H 'content-type: application/json' -d '{"pages":50}'`);

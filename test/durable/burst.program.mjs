// Emits rows for four handlers in one loop, without an await, and prints what became of them.
import { Module } from '@nestjs/common';
import { NestFactory } from '@nestjs/core';
import { EventEmitter2, EventEmitterModule } from '@nestjs/event-emitter';
import { DurableOnEvent, MmmqModule, TopicQueueService } from 'mmmq';
import { setTimeout } from 'node:timers/promises';

const HANDLERS = 4;
const POLL_MS = 20;
/** The test is about memory, so a slow machine must not end a write. */
const DEADLINE_MS = 600_000;
const { store, rows, rowBytes } = JSON.parse(process.argv[2]);
const errors = [];
let reported = 0;

const providers = Array.from({ length: HANDLERS }, (_, index) => {
  class Handler {
    handle() {}
  }
  const method = Object.getOwnPropertyDescriptor(Handler.prototype, 'handle');
  DurableOnEvent('row', { name: `handler-${index}` })(Handler.prototype, 'handle', method);
  return Handler;
});
const options = {
  store,
  work: false,
  events: { producer: { deadlineMs: DEADLINE_MS } },
  onError: () => (reported += 1),
};
class AppModule {}
Module({ imports: [EventEmitterModule.forRoot(), MmmqModule.forRoot(options)], providers })(AppModule);
const logger = { log() {}, warn() {}, error: (message) => errors.push(message) };
const app = await NestFactory.createApplicationContext(AppModule, { logger });
const [emitter, topics] = [app.get(EventEmitter2), app.get(TopicQueueService)];
const stored = () => topics.topicQueues().reduce((sum, { count }) => sum + count, 0);
const ended = () => stored() + reported;

const text = 'x'.repeat(rowBytes);
for (let id = 0; id < rows; id += 1) emitter.emit('row', { id, text });
while (ended() < rows * HANDLERS) await setTimeout(POLL_MS);
console.log(JSON.stringify({ stored: stored(), reported, errors }));
await app.close();

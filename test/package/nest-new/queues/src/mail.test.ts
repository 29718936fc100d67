import { randomUUID } from 'node:crypto';
import { existsSync } from 'node:fs';
import { afterEach, beforeEach, expect, it, jest } from '@jest/globals';
import { Test, type TestingModule } from '@nestjs/testing';
import { withMemoryStorage } from 'mmmq/testing';
import { Mailer, MailEvents, MailModule } from './mail.module.js';

let app: TestingModule;

beforeEach(async () => {
  app = await Test.createTestingModule({ imports: [MailModule.on({ memory: 'test' })] }).compile();
});
afterEach(async () => {
  await app.close();
  jest.useRealTimers();
});

it.each(['ann', 'bob'])('starts with no jobs, and mails %s', async (to) => {
  await app.init();
  const job = await app.get(Mailer).queue.add('welcome', { to });
  expect([job.id, await job.waitUntilFinished(app.get(MailEvents).queueEvents)]).toEqual(['1', `mailed ${to}`]);
});

it('follows fake timers', async () => {
  jest.useFakeTimers();
  await app.init();
  const job = await app.get(Mailer).queue.add('reminder', { to: 'ann' }, { delay: 60_000 });
  await jest.advanceTimersByTimeAsync(59_999);
  expect(await job.getState()).toBe('delayed');
  await jest.advanceTimersByTimeAsync(1);
  expect(await job.getState()).toBe('completed');
});

it('replaces a directory with memory until the application closes', async () => {
  const dir = `./data-${randomUUID()}`;
  const builder = () => Test.createTestingModule({ imports: [MailModule.on({ dir })] });
  for (const isReal of [false, true]) {
    const other = await (isReal ? builder() : withMemoryStorage(builder())).compile();
    await other.init();
    const job = await other.get(Mailer).queue.add('welcome', { to: 'ann' });
    await job.waitUntilFinished(other.get(MailEvents).queueEvents);
    await other.close();
    expect(existsSync(dir)).toBe(isReal);
  }
}, 60_000);

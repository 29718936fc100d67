import { afterEach, beforeEach, expect, it, jest } from '@jest/globals';
import { Test, type TestingModule } from '@nestjs/testing';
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

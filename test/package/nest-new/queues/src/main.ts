import { once } from 'node:events';
import { NestFactory } from '@nestjs/core';
import { withBackend } from 'bullmq';
import { createMmmqBackend, mmmqConnection } from 'mmmq/bullmq';
import { type Mail, Mailer, MailEvents, MailModule, MailProcessor } from './mail.module.js';

const { Queue } = withBackend(createMmmqBackend);

/** Never called. The compiler must reject each line. */
export function mistakes(): void {
  // @ts-expect-error
  mmmqConnection({ dir: 'data', memory: 'test' });
  // @ts-expect-error
  mmmqConnection({ host: 'redis' });
  // @ts-expect-error
  void new Queue('mail', { connection: { directory: 'data' } });
}

async function bootstrap(): Promise<void> {
  const connection = { dir: process.argv[2] };
  const app = await NestFactory.createApplicationContext(MailModule.on(connection), { logger: ['error'] });
  const [{ queue, flows }, events, { failures }] = [app.get(Mailer), app.get(MailEvents), app.get(MailProcessor)];
  await queue.add('welcome', { to: 'ann', failures: 1 }, { jobId: 'ann', attempts: 2 });
  while (events.completed.length < 1) await once(events.queueEvents, 'completed');
  const child = { name: 'offer', queueName: 'mail', data: { to: 'bob' }, opts: { jobId: 'bob' } };
  await flows.add({ name: 'report', queueName: 'mail', data: { to: 'cy' }, opts: { jobId: 'cy' }, children: [child] });
  while (events.completed.length < 3) await once(events.queueEvents, 'completed');
  await app.close();

  const reopened = new Queue<Mail, string>('mail', { connection });
  const stored = (await reopened.getCompleted()).map(({ returnvalue }) => returnvalue);
  await reopened.close();
  console.log(JSON.stringify({ failures, completed: events.completed, stored }));
}

void bootstrap();

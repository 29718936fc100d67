import { events } from './instrument.js';
import { randomBytes } from 'node:crypto';
import { type INestApplication, Injectable, Module, type ModuleMetadata } from '@nestjs/common';
import { NestFactory } from '@nestjs/core';
import { DocumentBuilder, SwaggerModule } from '@nestjs/swagger';
import * as Sentry from '@sentry/nestjs';
import { BrokerModule, DispatcherModule, HealthModule, messageOf, TopicQueueService } from 'mmmq';
import { ConsumerModule, type MessageContext, MessageListener, Reject, RetryLater } from 'mmmq/consumer';
import { LocalModule } from 'mmmq/local';
import { HostModule } from './host.module.js';
import { Public } from './public.decorator.js';

const port = Number(process.env.PORT);
const url = `http://127.0.0.1:${port}`;
const backoff = { initialMs: 1, maxMs: 1 };
/** More than the resends of an error. */
const DEFERRALS = 5;
const attempts: Record<string, number> = {};

@Injectable()
class Mailer {
  @MessageListener('order.*', { name: 'mailer' })
  onOrder(_content: unknown, { topic, attempt }: MessageContext): void {
    attempts[topic] = attempt;
    if (topic === 'order.failed') throw new Error('cannot mail', { cause: new Error('no such mailbox') });
    if (topic === 'order.rejected') throw new Reject('no address');
    if (attempt <= DEFERRALS) throw new RetryLater(1);
  }
}

const SETUPS: Record<string, () => Promise<NonNullable<ModuleMetadata['imports']>>> = {
  // The spec copies this file from the guide.
  guide: async () => [require('./events.module.js').EventsModule],
  enhancers: async () => [LocalModule.forRoot({ delivery: { backoff }, consumer: { globalEnhancers: true } })],
  http: async () => {
    process.env.SIGNING_SECRET = `whsec_${randomBytes(32).toString('base64')}`;
    const decorators = [Public()];
    return [
      BrokerModule.forRoot({ path: '/broker', queuesPath: '/queues', secrets: { key: 'env:SIGNING_SECRET' } }),
      DispatcherModule.forRoot([
        { name: 'mailer', host: url, patterns: ['order.*'], signingSecrets: ['key'], backoff },
      ]),
      ConsumerModule.forRoot({
        signingSecrets: [process.env.SIGNING_SECRET],
        decorators,
        onListenerError: (error, { isLastAttempt }) => isLastAttempt && Sentry.captureException(error),
      }),
      HealthModule.forRoot({ decorators }),
    ];
  },
};

async function deadLettersOf(app: INestApplication): Promise<string[]> {
  const log = app.get(TopicQueueService).topicQueue('dlq.mailer');
  const entries = (await log?.read(0, { maxCount: 10, maxBytes: 1_000_000 })) ?? [];
  return entries.map(({ payload }) => JSON.parse(String(payload)).content.reason).sort();
}

async function main([setup, ...paths]: string[]): Promise<void> {
  @Module({ imports: [HostModule, ...(await SETUPS[setup]())], providers: [Mailer] })
  class AppModule {}
  const app = await NestFactory.create(AppModule, { logger: false, abortOnError: false });
  const document = SwaggerModule.createDocument(app, new DocumentBuilder().build());
  SwaggerModule.setup('docs', app, document);
  await app.listen(port, '127.0.0.1');

  for (const topic of ['order.failed', 'order.rejected', 'order.deferred'])
    await app.get(TopicQueueService).append(messageOf({ topic, content: 1 }));
  while ((await deadLettersOf(app)).length < 2 || attempts['order.deferred'] !== DEFERRALS + 1)
    await new Promise((resolve) => setTimeout(resolve, 20));
  await Sentry.flush();

  const statuses: Record<string, number> = {};
  for (const path of paths) statuses[path] = (await fetch(url + path)).status;
  const result = {
    attempts,
    deadLetters: await deadLettersOf(app),
    sentry: events.map(({ exception, tags }) => ({ errors: exception?.values?.map(({ value }) => value), tags })),
    swagger: Object.keys(document.paths),
    statuses,
  };
  await app.close();
  console.log(JSON.stringify(result));
}

void main(process.argv.slice(2));

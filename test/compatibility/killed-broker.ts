import type { INestApplication } from '@nestjs/common';
import { afterAll, beforeAll, expect, it } from '@jest/globals';
import { DelayService, DispatcherModule, OperationsModule, type BrokerOptions } from '../../src/index.js';
import { brokerApplication } from '../support/broker-application.js';
import { TestConsumer } from '../support/test-consumer.js';
import { until } from '../support/until.js';
import { callsTo, CENTURY_MS, type Json, readFixture, type Topics } from './fixture.js';

/** What the release's API showed before the kill. generator/broker-state.mjs has the steps that led to it. */
interface LastState {
  readonly published: { offset: number; body: string }[];
  readonly topics: Topics;
  readonly archive: object;
  readonly delayed: { id: string; deliverAt: number; message: string }[];
  /** Newest first: a running replay, a finished redrive and a finished discard. */
  readonly jobs: [replay: { id: string }, ...finished: object[]];
  readonly audit: object[];
}

/**
 * Declares the tests that every engine's fixture must pass. They share one broker, and none changes what another reads.
 * @param restore puts the fixture in place, and returns the options that select it
 */
export function itContinuesTheKilledBroker(
  stateFile: string,
  restore: () => Promise<BrokerOptions>,
): { messagesOf(topic: string): Promise<string[]> } {
  const before = readFixture<LastState>(stateFile);
  const [replay, ...finishedJobs] = before.jobs;
  let consumer: TestConsumer;
  let app: INestApplication | undefined;
  let url: string;

  const call = callsTo(() => url);
  const get = (path: string) => call('GET', `admin/v1/${path}`);
  const list = async (path: string) => (await get(path))['items'] as Json[];
  const messagesOf = async (topic: string) =>
    (await list(`topics/${topic}/messages?from=0`)).map(({ message }) => String(message));
  const isDrained = async (dispatcher: string) => {
    const { lag, topicCount } = await get(`dispatchers/${dispatcher}`);
    return lag === 0 && topicCount === 1;
  };
  const received = (dispatcher: string, replayId?: string) =>
    consumer.received
      .filter(({ headers }) => headers['mmmq-dispatcher'] === dispatcher && headers['mmmq-replay'] === replayId)
      .map(({ offset, body }) => ({ offset, body }));
  const stored = (topic: string, offsets: number[]) =>
    offsets.map((offset) => ({ offset, body: before.topics[topic]?.[offset] }));

  async function startAndFinishWork(broker: BrokerOptions): Promise<void> {
    const imports = [
      DispatcherModule.forRoot([
        { name: 'lanes', host: consumer.url, patterns: ['order.created'], order: 'key' },
        { name: 'billing', host: consumer.url, patterns: ['payment.captured'] },
      ]),
      OperationsModule.forRoot({
        guards: [{ canActivate: () => true }],
        admin: { allowedHosts: [`127.0.0.1:${consumer.port}`], auditMaxAgeMs: CENTURY_MS },
      }),
    ];
    ({ app, url } = await brokerApplication({ broker, metadata: { imports } }));
    await until(async () => (await isDrained('lanes')) && (await isDrained('billing')));
    await until(async () => (await get(`jobs/${replay.id}`))['state'] !== 'running');
    await until(() => app?.get(DelayService).isLoading === false);
    await until(async () => (await list('delayed')).every(({ deliverAt }) => Number(deliverAt) > Date.now()));
    await until(async () => (await list('schedules')).every(({ nextAt }) => Number(nextAt) > Date.now()));
  }

  beforeAll(async () => {
    consumer = await TestConsumer.start();
    const broker = { ...(await restore()), delay: { maxMs: CENTURY_MS } };
    await startAndFinishWork(broker);
    // The second run reads old and new records together, and must repeat nothing.
    await app?.close();
    app = undefined;
    await startAndFinishWork(broker);
  });

  afterAll(async () => {
    await app?.close();
    await consumer.stop();
  });

  it.each(['order.created', 'payment.captured', 'dlq.billing'])('has %s byte for byte', async (topic) => {
    expect(await messagesOf(topic)).toEqual(before.topics[topic]);
  });

  it('deduplicates every stored id', async () => {
    for (const { offset, body } of before.published)
      expect(await call('POST', 'messages', body)).toMatchObject({ offset });
  });

  it('continues the offsets of a purged topic', async () => {
    expect(await call('POST', 'messages', { topic: 'Mail.Sent', content: 1 })).toMatchObject({ offset: 2 });
    expect(await get('topics/Mail.Sent')).toMatchObject({ first: 2, next: 3 });
  });

  it('resumes a dispatcher at its checkpoint', () => {
    expect(received('billing')).toEqual(stored('payment.captured', [6, 7]));
  });

  it('delivers the stuck key in order, and repeats no message that another key had finished', () => {
    expect(received('lanes')).toEqual(stored('order.created', [4, 7, 10]));
  });

  it('keeps a run-time dispatcher paused, and resumes it where its seek left it', async () => {
    const { source, paused, settings } = await get('dispatchers/archive');
    expect({ source, paused, settings }).toMatchObject({ source: 'api', paused: true, settings: before.archive });
    await call('PUT', 'admin/v1/dispatchers/archive', { ...before.archive, host: consumer.url });
    expect(await get('dispatchers/archive')).toMatchObject({ paused: true, lag: 3 });
    await call('POST', 'admin/v1/dispatchers/archive/resume', {});
    await until(() => isDrained('archive'));
    expect(received('archive')).toEqual(stored('order.created', [9, 10, 11]));
  });

  it('finishes the running job from its saved progress, and knows its idempotency key', async () => {
    expect(received('billing', replay.id)).toEqual(stored('payment.captured', [3, 4, 5]));
    const request = { topic: 'payment.captured', to: 6 };
    await call('POST', 'admin/v1/dispatchers/billing/replays', request, { 'idempotency-key': 'replays' });
    expect(await list('jobs')).toMatchObject([{ ...replay, state: 'done', delivered: 6 }, ...finishedJobs]);
  });

  it('keeps the state of each dead letter', async () => {
    const letters = await list('dispatchers/billing/dead-letters');
    expect(letters.toSorted((a, b) => Number(a['offset']) - Number(b['offset']))).toMatchObject([
      { state: 'discarded', letter: { offset: 1 } },
      { state: 'redriven', letter: { offset: 2 } },
      { state: 'open', letter: { offset: 4, message: before.topics['payment.captured']?.[4] } },
    ]);
  });

  it('releases each overdue message once, and no cancelled one', async () => {
    const [released, ...later] = await messagesOf('reminder.due');
    expect([released]).toEqual(before.topics['reminder.due']);
    const overdue = before.delayed.slice(0, -1);
    expect(overdue.map(({ id }) => id)).toEqual(['held', 'moved']);
    expect(later.map((message) => message.replace(/,"timestamp":\d+\}$/, '}'))).toEqual(
      overdue.map(({ message }) => message),
    );
  });

  it('keeps a distant message pending, deduplicates its id, and cancels it', async () => {
    const distant = before.delayed.at(-1) as LastState['delayed'][number];
    expect(await list('delayed')).toMatchObject([distant]);
    const repeat = { ...(JSON.parse(distant.message) as Json), deliverAt: distant.deliverAt + 1 };
    expect(await call('POST', 'messages', repeat)).toMatchObject({ deliverAt: distant.deliverAt });
    expect(await call('DELETE', 'messages/delayed?topic=reminder.due&id=distant')).toEqual({ cancelled: true });
  });

  it('publishes the last time that a run-time schedule has missed', async () => {
    const schedules = await list('schedules');
    expect(schedules).toMatchObject([{ name: 'yearly', source: 'api', cron: '0 0 1 1 *' }]);
    const year = new Date(Number(schedules[0]?.['lastAt'])).getUTCFullYear();
    expect((await messagesOf('report.due')).map((message) => JSON.parse(message) as Json)).toMatchObject([
      { id: `cron:yearly:${year}-01-01T00:00:00Z`, content: { kind: 'yearly' } },
    ]);
  });

  it('reads the audit log, and appends to it', async () => {
    await call('POST', 'admin/v1/retention/run', {});
    const entries = await list('audit');
    expect(entries[0]).toMatchObject({ act: 'retention.run', result: 'ok' });
    expect(entries.slice(-before.audit.length)).toMatchObject(before.audit);
  });

  return { messagesOf };
}

import { afterAll, beforeAll, expect, it } from '@jest/globals';
import type { INestApplication } from '@nestjs/common';
import { Webhook } from 'standardwebhooks';
import { type BrokerOptions, DispatcherModule, OperationsModule } from '../../src/index.js';
import { brokerApplication } from '../support/broker-application.js';
import { ack, answer, TestConsumer } from '../support/test-consumer.js';
import { until } from '../support/until.js';
import { callsTo, type Json, readFixture } from './fixture.js';

/** generator/retries.mjs has the steps that led to it. */
interface LastState {
  /** The calls that the consumer has had for each offset, and the offsets that it has acknowledged. */
  readonly dispatchers: Record<string, { attempts: number[]; finished: number[] }>;
  readonly run: Json;
  readonly hook: { settings: Json; webhookId: string; key: string; secret: string };
}

const ORDERS = { keyed: 'key', loose: 'none', strict: 'topic' } as const;
/** This message becomes a dead letter, which shows the history of its attempts. */
const REJECTED = 5;

/**
 * Declares the tests of the log `@retry`, of checkpoints with parked lanes, and of the control entries of 980e7da0.
 * @param restore puts the fixture in place, and returns the options that select it
 */
export function itContinuesTheRetries(
  stateFile: string,
  restore: () => Promise<BrokerOptions>,
): { call: ReturnType<typeof callsTo> } {
  const before = readFixture<LastState>(stateFile);
  let consumer: TestConsumer;
  let app: INestApplication | undefined;
  let url: string;
  const call = callsTo(() => url);
  const received = (name: string) => consumer.received.filter(({ headers }) => headers['mmmq-dispatcher'] === name);
  const untilDrained = (name: string) =>
    until(async () => {
      const { lag, topicCount } = await call('GET', `admin/v1/dispatchers/${name}`);
      return lag === 0 && topicCount === 1;
    });

  beforeAll(async () => {
    consumer = await TestConsumer.start((message, response) =>
      message.offset === REJECTED
        ? answer(response, 200, '{"acknowledgement":"NACK","retry":false,"reason":"for good"}')
        : ack(message, response),
    );
    const dispatchers = Object.entries(ORDERS).map(([name, order]) => ({
      name,
      order,
      host: consumer.url,
      patterns: ['order.created'],
    }));
    const imports = [
      DispatcherModule.forRoot(dispatchers),
      OperationsModule.forRoot({ guards: [{ canActivate: () => true }], admin: { allowedHosts: ['127.0.0.1'] } }),
    ];
    process.env['FIXTURE_SECRETS_KEY'] = before.hook.key;
    const broker = { ...(await restore()), secrets: { 'signing-secrets-key': 'env:FIXTURE_SECRETS_KEY' } };
    ({ app, url } = await brokerApplication({ broker, metadata: { imports } }));
    for (const name of Object.keys(ORDERS)) await untilDrained(name);
  });

  afterAll(async () => {
    await app?.close();
    await consumer.stop();
    delete process.env['FIXTURE_SECRETS_KEY'];
  });

  it.each(Object.entries(before.dispatchers))(
    'sends only the unfinished messages of %s, and continues their attempts',
    (name, { attempts, finished }) => {
      const sent = received(name).toSorted((a, b) => a.offset - b.offset);
      expect(sent.map(({ offset }) => offset)).toEqual([...attempts.keys()].filter((each) => !finished.includes(each)));
      // The broker counts one more attempt if the kill may have ended one.
      for (const { offset, attempt } of sent) expect([1, 2]).toContain(attempt - Number(attempts[offset]));
    },
  );

  it('keeps the order of each parked key', () => {
    // The offsets 16 apart have the same key.
    const offsets = received('keyed').map(({ offset }) => offset);
    for (const first of [3, 5, 7]) expect(offsets.filter((each) => each % 16 === first)).toEqual([first, first + 16]);
  });

  it.each(['keyed', 'loose'])('puts the earlier attempts in a dead letter of %s', async (name) => {
    const { items } = await call('GET', `admin/v1/dispatchers/${name}/dead-letters`);
    const history = ['503', '503', 'out of stock'].map((error, index) => ({
      attempt: index + 1,
      at: expect.any(Number),
      error: expect.stringContaining(error),
    }));
    expect(items).toMatchObject([{ letter: { offset: REJECTED, history: expect.arrayContaining(history) } }]);
  });

  it('signs with a stored secret, and keeps the webhook id of a message that was sent without a digest', async () => {
    const { settings, secret, webhookId } = before.hook;
    await call('PUT', 'admin/v1/dispatchers/hook', { ...settings, host: consumer.url });
    await call('POST', 'admin/v1/dispatchers/hook/resume', {});
    await untilDrained('hook');
    const requests = received('hook');
    expect(requests.map(({ headers }) => 'mmmq-digest' in headers)).toEqual([false, true]);
    expect(requests[0]?.headers['webhook-id']).toBe(webhookId);
    for (const { body, headers } of requests)
      expect(new Webhook(secret).verify(body, headers as Record<string, string>)).toEqual(JSON.parse(body));
  });

  it("knows the idempotency key of a schedule's run on request", async () => {
    const repeat = await call('POST', 'admin/v1/schedules/rare/runs', {}, { 'idempotency-key': 'by-hand' });
    expect(repeat).toEqual({ ...before.run, isRepeat: true });
  });

  return { call };
}

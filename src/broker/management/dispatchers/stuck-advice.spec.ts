import { describe, expect, it } from '@jest/globals';
import { ControlFixture } from '../../../../test/support/dispatcher-control.js';
import { freePort } from '../../../../test/support/free-port.js';
import { nack, silence, status } from '../../../../test/support/test-consumer.js';
import { until } from '../../../../test/support/until.js';
import { FailureReason } from '../../dispatcher/index.js';
import { OF_LISTENERS } from '../../dispatcher/terms.js';
import { adviceFor, causeOf } from './stuck-advice.js';

describe('the cause of a stuck message', () => {
  const fixture = new ControlFixture();

  // The causes are read from the workers' own words, so these use real failures.
  it.each([
    ['nack', nack, async () => ({})],
    ['response', status(413), async () => ({})],
    ['timeout', silence, async () => ({ timeoutMs: 20 })],
    ['unreachable', silence, async () => ({ host: `http://127.0.0.1:${await freePort()}` })],
  ])('is %s', async (cause, respond, overrides) => {
    fixture.respond = respond;
    const broker = await fixture.start({ dispatchers: [fixture.definition(await overrides())] });
    await broker.publish('order.a', 1, 'customer-7');
    await until(async () => (await broker.service.get('billing')).stuckTopics === 1);
    const { longestStuck } = await broker.service.get('billing');
    expect(longestStuck).toMatchObject({ topic: 'order.a', offset: 0, key: 'customer-7', attempts: 1, cause });
  });

  it.each([
    ['nack', OF_LISTENERS.resend(1, 3)],
    ['timeout', OF_LISTENERS.noVerdict('local', FailureReason.noResponseWithin(20))],
    ['abandoned', OF_LISTENERS.noVerdict('local', FailureReason.abandoned(60))],
    ['blocked', OF_LISTENERS.noVerdict('local', FailureReason.stopping)],
  ])('is %s in the words of a listener: %s', (cause, problem) => {
    expect(causeOf({ reason: `attempt 1: ${problem}`, isOverdue: false, crashes: 0 })).toBe(cause);
  });

  it('is a crash, whatever the last failure was', () => {
    const reason = 'attempt 2: no valid response from http://a/messages (connection refused (ECONNREFUSED))';
    expect(causeOf({ reason, isOverdue: false, crashes: 1 })).toBe('crash');
  });

  it('leads to advice without the settings that the dispatcher already has', () => {
    expect(adviceFor('timeout', { timeoutMs: 50 })).toMatch(/timeoutMs \(now 50\).*maxAttempts.*order: key/);
    expect(adviceFor('timeout', { target: 'local', patterns: ['handler.mailer'] })).toContain(
      'currentHandler().extend',
    );
    expect(adviceFor('timeout', { maxAttempts: 3, order: 'key' })).not.toMatch(/maxAttempts|order/);
  });
});

import { describe, expect, it } from '@jest/globals';
import { dispatcherSettings } from './module-options.js';
import { settingIn } from './setting-text.js';

const settingsOf = (options: object) =>
  dispatcherSettings([{ name: 'd', host: 'http://localhost:1', patterns: ['**'], ...options }], 'test')[0];

describe('the settings for order and rate', () => {
  it.each([
    [
      { order: 'key', batch: { maxMessages: 2 } },
      /\[0\]\.order.*must not be set together with dispatchers\[0\]\.batch/s,
    ],
    [{ window: 5 }, /\[0\]\.window.*needs dispatchers\[0\]\.order to be key or none/s],
    [{ order: 'none', window: 5, concurrency: 6 }, /\[0\]\.window.*at least dispatchers\[0\]\.concurrency/s],
    [
      { rate: { perSecond: 5 }, batch: { maxMessages: 2 } },
      /rate\.burst.*at least dispatchers\[0\]\.batch\.maxMessages/s,
    ],
    [{ rate: {} }, /rate\.perSecond/],
    [{ rate: { perSecond: 0 } }, /a number from 0\.001/],
    [{ order: 'keys' }, /topic or key or none/],
    [{ expired: 'delete' }, /dead-letter or drop/],
  ])('reject %j', (options, message) => {
    expect(() => settingsOf(options)).toThrow(message);
  });

  it('accept their defaults next to batches', () => {
    expect(settingsOf({ order: 'topic', window: 1024, batch: { maxMessages: 2 } })).toMatchObject({ order: 'topic' });
  });

  it('read a fractional rate from text', () => {
    expect(settingIn('0.5', ['mmmq', 'dispatchers', 0, 'rate', 'perSecond'])).toBe(0.5);
  });
});

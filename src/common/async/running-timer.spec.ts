import { afterEach, beforeEach, expect, it, jest } from '@jest/globals';
import { RunningTimer } from './running-timer.js';

beforeEach(() => void jest.useFakeTimers());
afterEach(() => void jest.useRealTimers());

it('fires after its time, unless it is cleared', () => {
  const fired: string[] = [];
  const [, cleared] = ['kept', 'cleared'].map((name) => new RunningTimer(1005, () => fired.push(name)));
  jest.advanceTimersByTime(1004);
  cleared?.clear();
  expect(fired).toEqual([]);
  jest.advanceTimersByTime(1);
  expect([fired, jest.getTimerCount()]).toEqual([['kept'], 0]);
});

it('does not count the time for which the event loop was blocked', () => {
  const fired = jest.fn();
  const timer = new RunningTimer(1000, fired);
  const now = performance.now.bind(performance);
  jest.spyOn(performance, 'now').mockImplementation(() => now() + 60_000);
  jest.advanceTimersByTime(899);
  expect(fired).not.toHaveBeenCalled();
  jest.advanceTimersByTime(1);
  expect(fired).toHaveBeenCalledTimes(1);
  timer.clear();
});

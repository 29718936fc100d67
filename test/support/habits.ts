import { createHook } from 'node:async_hooks';
import { setImmediate } from 'node:timers/promises';
import { afterEach, beforeEach, describe, expect, it, jest } from '@jest/globals';
import type { INestApplicationContext, ModuleMetadata } from '@nestjs/common';
import { Test } from '@nestjs/testing';
import { SILENT } from './broker-application.js';
import { until } from './until.js';

/** undici stops without these. The testing guide gives the same list. */
export const WITH_SOCKETS = { doNotFake: ['nextTick', 'setImmediate', 'queueMicrotask'] } as const;

/** Modules on PostgreSQL and Kafka also poll and renew leases, so time must pass. */
export const WITH_POLLING = { ...WITH_SOCKETS, advanceTimers: true } as const;

const RELOADS = 3;

export interface Habits<App extends Pick<INestApplicationContext, 'close'>> {
  /** Starts an application. Each one uses the same directory or database. */
  start(): Promise<App>;
  /** Sends the number through the application, and waits until it has arrived. */
  use(app: App, count: number): Promise<unknown>;
  /** Default: Jest fakes everything. */
  readonly fakeTimers?: Parameters<typeof jest.useFakeTimers>[0];
}

export async function started(metadata: ModuleMetadata): Promise<INestApplicationContext> {
  return (await Test.createTestingModule(metadata).setLogger(SILENT).compile()).init();
}

/** Where the library has started the real timers that still keep the process alive after the work. */
export async function timersLeftBy(work: () => Promise<void>): Promise<string[]> {
  const timers = new Map<number, { timer: NodeJS.Timeout; origin: string }>();
  const hook = createHook({
    init: (id, type, _trigger, timer) => {
      if (type !== 'Timeout') return;
      const [, origin] = /\(node:timers:.*\n(.*)/.exec(new Error('a timer').stack) ?? [];
      if (/(?<!node_modules.*)\/src\//.test(origin)) timers.set(id, { timer: timer as NodeJS.Timeout, origin });
    },
    destroy: (id) => void timers.delete(id),
  }).enable();
  try {
    await work();
    // Node.js reports a cleared timer in the next turn.
    await setImmediate();
    await setImmediate();
  } finally {
    hook.disable();
  }
  return [...timers.values()].filter(({ timer }) => timer.hasRef()).map(({ origin }) => origin);
}

const processListeners = () => process.eventNames().map((name) => [name, process.listenerCount(name)]);

/** Tests a module with fake timers, a new application for each test, and hot reload. */
export function describeHabits<App extends Pick<INestApplicationContext, 'close'>>(
  name: string,
  { start, use, fakeTimers }: Habits<App>,
): void {
  describe(name, () => {
    let app: App;
    let count = 0;
    const useOnce = (): Promise<unknown> => use(app, (count += 1));

    afterEach(() => void jest.useRealTimers());

    describe('with a new application for each test, under fake timers', () => {
      beforeEach(async () => {
        jest.useFakeTimers(fakeTimers);
        app = await start();
      });

      it.each([1, 2])('works and closes, though the test advances no timer (%i)', async () => {
        await useOnce();
        await useOnce();
        await expect(app.close()).resolves.toBeUndefined();
      });

      it('works after a minute has passed, and closes under real timers', async () => {
        await useOnce();
        await jest.advanceTimersByTimeAsync(60_000);
        await useOnce();
        jest.useRealTimers();
        await expect(app.close()).resolves.toBeUndefined();
      });
    });

    it('leaves no real timer if the timers are faked after it has started', async () => {
      const left = await timersLeftBy(async () => {
        app = await start();
        await useOnce();
        jest.useFakeTimers(fakeTimers);
        await useOnce();
        await app.close();
      });
      expect(left).toEqual([]);
    });

    it('is reloaded while the previous application is still closing, and leaks nothing', async () => {
      app = await start();
      await useOnce();
      const before = processListeners();
      for (let reload = 0; reload < RELOADS; reload += 1) {
        // As in Nest's recipe for hot reload: `module.hot.dispose(() => app.close())`.
        [, app] = await Promise.all([app.close(), start()]);
        await useOnce();
      }
      expect(processListeners()).toEqual(before);
      await app.close();
    });
  });
}

/** A wait for a value in a list. */
export const arrived = (list: readonly unknown[], value: unknown): Promise<void> => until(() => list.includes(value));

import { resolve } from 'node:path';
import { expect, it } from '@jest/globals';
import { expectKeyOrder } from '../support/key-order.js';
import { nodeProcesses } from '../support/node-process.js';

const PROGRAM = resolve('test/crash/listener-kill.program.mjs');
const IDLE_PROGRAM = resolve('test/crash/idle-kill.program.mjs');
const KINDS = ['slow', 'quick', 'hangs', 'quick', 'slow', 'fatal', 'quick', 'quick', 'quick', 'slow', 'quick', 'quick'];
const FATAL = KINDS.indexOf('fatal');
const HANGS = KINDS.indexOf('hangs');
const KEYS = KINDS.map((_, offset) => `k${offset % 6}`);
const MAX_CRASHES = 3;

interface Printed {
  readonly event: 'start' | 'end' | 'dead';
  readonly dispatcher?: string;
  readonly offset: number;
}

interface Store {
  /** For `LocalModule`. */
  readonly options: object;
  afterCrash?(): Promise<unknown>;
}

/** Runs a built application again and again, as a process manager would, until it ends by itself. */
export function describeListenerKills(newStore: () => Promise<Store>): void {
  const run = nodeProcesses();

  it('counts no attempt for messages that only waited for a retry when it was killed', async () => {
    const [store, count] = [await newStore(), 150];
    const life = async (isFirst: boolean): Promise<string> => {
      const options = { ...store.options, delivery: { order: 'key', backoff: { maxMs: 3_600_000 } } };
      const program = run(IDLE_PROGRAM, { cwd: '.', env: { SETTINGS: JSON.stringify({ options, count, isFirst }) } });
      await program.ended();
      expect(program.errors).toBe('');
      await store.afterCrash?.();
      return program.output;
    };
    await life(true);
    expect(JSON.parse(await life(false))).toEqual(Array(count).fill(2));
  });

  it.each(['key', 'topic'])('outlives listeners that are slow, hang and kill it, with order %s', async (order) => {
    const store = await newStore();
    const delivery = { order, timeoutMs: 100, maxCrashes: MAX_CRASHES, backoff: { initialMs: 10, maxMs: 10 } };
    const options = { ...store.options, delivery };
    const offsetsOf = (events: Printed[], event: string, dispatcher: string): number[] =>
      events.filter((each) => each.event === event && each.dispatcher === dispatcher).map(({ offset }) => offset);

    /** @param first what only the first process does */
    async function restartUntilDone(first: object): Promise<Printed[][]> {
      const lives: Printed[][] = [];
      for (let code: number | null = null; code === null && lives.length <= MAX_CRASHES + 1;) {
        const hasHung = offsetsOf(lives.flat(), 'start', 'work').filter((offset) => offset === HANGS);
        const settings = { options, hasHung, messages: [], ...(lives.length === 0 && first) };
        const program = run(PROGRAM, { cwd: '.', env: { SETTINGS: JSON.stringify(settings) } });
        ({ code } = await program.ended());
        expect([code ?? 0, program.errors]).toEqual([0, '']);
        lives.push(program.output.split('\n').flatMap((line) => (line === '' ? [] : [JSON.parse(line)])));
        await store.afterCrash?.();
      }
      return lives;
    }

    const messages = KINDS.map((kind, at) => ({ topic: 'job', key: KEYS[at], content: { kind } }));
    const lives = await restartUntilDone({ messages });
    const all = lives.flat();
    expect(lives).toHaveLength(MAX_CRASHES + 1);
    expect(all.filter(({ event }) => event === 'dead')).toMatchObject([
      { offset: FATAL, attempts: MAX_CRASHES, history: MAX_CRASHES, reason: expect.stringContaining('process ended') },
    ]);
    for (const dispatcher of ['work', 'audit']) {
      expectKeyOrder(order === 'key' ? KEYS : KEYS.map(() => ''), offsetsOf(all, 'start', dispatcher));
      expect(new Set([...offsetsOf(all, 'end', dispatcher), FATAL]).size).toBe(KINDS.length);
      // A late success is an ACK, so only a crash repeats a slow message.
      for (const life of lives) {
        const started = offsetsOf(life, 'start', dispatcher).filter((offset) => KINDS[offset] === 'slow');
        expect(started).toEqual([...new Set(started)]);
      }
    }

    if (order === 'topic') return;
    const redriving = await restartUntilDone({ redrives: true });
    expect(redriving).toHaveLength(MAX_CRASHES + 1);
    expect(redriving.flat().filter(({ event }) => event === 'dead')).toMatchObject([
      { offset: FATAL, reason: expect.stringContaining('process ended') },
    ]);
  });
}

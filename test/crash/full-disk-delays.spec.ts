import { afterEach, describe, expect, it } from '@jest/globals';
import { Logger } from '@nestjs/common';
import { DelayNode } from '../support/delay-node.js';
import { fileEngine } from '../support/file-engine.js';
import { LimitedFileSystem } from '../support/limited-file-system.js';
import { ManualClock } from '../support/manual-clock.js';
import { temporaryDirectories } from '../support/temporary-directory.js';
import { ErrorCode } from '../../src/core/index.js';

const RESERVE_BYTES = 128 * 1024;
const DAY_MS = 86_400_000;
const content = 'x'.repeat(4000);
const newDirectory = temporaryDirectories();
let node: DelayNode;

afterEach(() => node.stop());

/** Fills a disk of five reserves with delayed messages. */
async function filled(delayOf: (n: number) => number) {
  Logger.overrideLogger(false);
  const [rootDir, clock] = [await newDirectory(), new ManualClock()];
  const fileSystem = new LimitedFileSystem(rootDir, 5 * RESERVE_BYTES);
  const start = async () => {
    node = await DelayNode.start(fileEngine(rootDir, { fileSystem, reserveBytes: RESERVE_BYTES }).engine, clock);
  };
  await start();
  const ids: string[] = [];
  for (const size of [16, 1]) {
    for (let isFull = false; !isFull;) {
      const numbers = Array.from({ length: size }, (_, index) => ids.length + index);
      for (const held of await Promise.allSettled(numbers.map((n) => node.hold(`m${n}`, delayOf(n), { content })))) {
        if (held.status === 'fulfilled') ids.push(held.value.id);
        else if (held.reason.code === ErrorCode.DISK_FULL) isFull = true;
        else throw held.reason;
      }
    }
  }
  const restart = () => node.stop().then(start);
  return { clock, ids, restart };
}

describe('delayed messages on a full disk', () => {
  it.each([
    ['all', () => false],
    ['all but the oldest', (n: number) => n === 0],
    ['every second', (n: number) => n % 2 === 0],
  ])('are released if %s are due, and the others survive a restart', async (_name, isDistant) => {
    const { clock, ids, restart } = await filled((n) => (isDistant(n) ? DAY_MS : 1000));
    const due = ids.filter((_, n) => !isDistant(n));
    expect(due.length * content.length).toBeGreaterThan(1.5 * RESERVE_BYTES);
    clock.advance(1000);
    expect(await node.released()).toEqual(due);
    await expect(node.hold('new', 1000)).rejects.toMatchObject({ code: ErrorCode.DISK_FULL });
    await restart();
    clock.advance(DAY_MS);
    expect(await node.released()).toEqual([...due, ...ids.filter((_, n) => isDistant(n))]);
    await (await node.engine.create('t')).trim(Infinity);
    expect(await node.hold('new', 1000)).toMatchObject({ id: 'new' });
  });

  it('free their space although most of the log is still pending', async () => {
    const { ids } = await filled(() => DAY_MS);
    await Promise.all(ids.filter((_, n) => n % 5 < 2).map((id) => node.delays.cancel('t', id)));
    await node.delays.settled();
    expect(await node.hold('new', DAY_MS)).toMatchObject({ id: 'new' });
  });

  it('free their space when they are cancelled', async () => {
    const { ids, restart } = await filled(() => DAY_MS);
    await Promise.all(ids.slice(5).map((id) => node.delays.cancel('t', id)));
    await node.delays.settled();
    await node.hold('new', DAY_MS, { content: content.repeat(10) });
    await restart();
    expect((await node.delays.list()).items.map(({ id }) => id)).toEqual([...ids.slice(0, 5), 'new']);
  });
});

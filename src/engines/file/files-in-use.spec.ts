import { describe, expect, it } from '@jest/globals';
import { fileEngine } from '../../../test/support/file-engine.js';
import { Gate } from '../../../test/support/gate.js';
import { ManualClock } from '../../../test/support/manual-clock.js';
import { SlowDisk } from '../../../test/support/slow-disk.js';
import { temporaryDirectories } from '../../../test/support/temporary-directory.js';
import { until } from '../../../test/support/until.js';

const TOPICS = 100;
const MESSAGE = [Buffer.from('message')];

const newDirectory = temporaryDirectories();

/** Creates topics with one message each on a healthy disk. */
async function manyTopics() {
  const [disk, clock] = [new SlowDisk(), new ManualClock()];
  const { engine, log } = fileEngine(await newDirectory(), { fileSystem: disk, clock });
  await engine.open();
  const topics = await Promise.all(Array.from({ length: TOPICS }, (_, index) => engine.create(`t${index}`)));
  const appendToAll = () => Promise.all(topics.map((topic) => topic.append(MESSAGE)));
  await appendToAll();
  return { disk, clock, engine, log, appendToAll };
}

/** The same, but every topic has failed. Their backoff has elapsed, and the disk hangs for the first ones to reopen. */
async function reopeningTopics() {
  const many = await manyTopics();
  const { disk, clock } = many;
  const heal = disk.fail({ operation: 'sync', path: /\.mmm$/, errno: 'EIO' });
  await many.appendToAll();
  heal();
  const held = (disk.held = new Gate());
  disk.mostWaiting = 0;
  disk.opened.length = 0;
  clock.advance(2_000);
  await until(() => disk.waiting >= 8);
  return { ...many, held };
}

describe('files in use', () => {
  it('are limited to 64 concurrent appends, however many topics wait for a hung disk', async () => {
    const { disk, engine, appendToAll } = await manyTopics();
    disk.held = new Gate();
    disk.mostWaiting = 0;
    const appended = appendToAll();
    await until(() => disk.waiting >= 64);
    disk.held.open();

    expect((await appended).map(({ offsets }) => offsets)).toEqual(Array.from({ length: TOPICS }, () => [1]));
    expect(disk.mostWaiting).toBe(64);
    await engine.close();
  });

  it('are limited to 8 reopening topics, however many have failed', async () => {
    const { disk, engine, held, appendToAll } = await reopeningTopics();
    const openedMeanwhile = disk.opened.length;
    held.open();
    await until(async () => (await engine.problems()).length === 0);

    expect([openedMeanwhile, disk.mostWaiting]).toEqual([16, 8]);
    expect((await appendToAll()).map(({ offsets }) => offsets)).toEqual(Array.from({ length: TOPICS }, () => [1]));
    await engine.close();
  });

  it('do not increase at shutdown: topics waiting to reopen give up without logging', async () => {
    const { disk, engine, log, held } = await reopeningTopics();
    const closed = engine.close();
    await until(async () => (await engine.problems()).length === 0);
    held.open();
    await closed;

    expect(disk.calls.filter((call) => /^truncate .*\.mmm$/.test(call))).toHaveLength(8);
    expect(log.filter((line) => line.includes('still rejects'))).toEqual([]);
  });
});

import { expect, it } from '@jest/globals';
import { Logger } from '@nestjs/common';
import { fileEngine } from '../support/file-engine.js';
import { LimitedFileSystem } from '../support/limited-file-system.js';
import { keyed, REPLIES, ScriptedDispatcher } from '../support/scripted-dispatcher.js';
import { temporaryDirectories } from '../support/temporary-directory.js';
import { until } from '../support/until.js';

const RESERVE_BYTES = 128 * 1024;
const newDirectory = temporaryDirectories();

it('leaves most of the reserve to others while a backlog fails on a full disk, and then delivers it', async () => {
  const errors: string[] = [];
  Logger.overrideLogger({ log() {}, warn() {}, error: (line: string) => errors.push(line) });
  const hasFailed = (): boolean => errors.some((line) => line.includes('cannot write to @retry'));
  const rootDir = await newDirectory();
  const fileSystem = new LimitedFileSystem(rootDir, 3 * RESERVE_BYTES);
  const { engine } = fileEngine(rootDir, { fileSystem, reserveBytes: RESERVE_BYTES });
  await engine.open();
  const log = await engine.create('t');
  const batch = keyed(Array.from({ length: 50 }, () => undefined));
  while ((await log.append(batch)).failure === undefined);
  const scripted = new ScriptedDispatcher(engine, { order: 'none', window: 64 }, () => REPLIES.busy);
  try {
    // Lanes without a note cannot be parked.
    await until(() => scripted.status?.state === 'window-full' && !scripted.retries.isWriting('d/t') && hasFailed());
    expect((await fileSystem.room(rootDir)).bytes).toBeGreaterThan(RESERVE_BYTES / 2);
    scripted.script = () => REPLIES.ack;
    await until(async () => {
      scripted.clock.advanceToNext();
      return (await engine.checkpoints())[0]?.nextOffset === log.nextOffset;
    });
    expect(scripted.run.counters.delivered).toBe(log.nextOffset);
  } finally {
    await scripted.stop();
    await engine.close();
    Logger.overrideLogger(false);
  }
});

import { afterEach, beforeAll, describe, expect, it, jest } from '@jest/globals';
import { Logger } from '@nestjs/common';
import { SimulatedDisk } from '../../../../test/crash/simulated-disk.js';
import { fileEngine } from '../../../../test/support/file-engine.js';
import {
  keyed,
  REPLIES,
  ScriptedDispatcher,
  type ScriptedOptions,
} from '../../../../test/support/scripted-dispatcher.js';
import { until } from '../../../../test/support/until.js';
import { NO_DIRECTIVES } from '../directives.js';

/** Longer than a test may take, so only a message that waits can cause a commit. */
const NEVER_MS = 3_600_000;

const closers: (() => Promise<void>)[] = [];
beforeAll(() => Logger.overrideLogger(false));
afterEach(async () => {
  for (const close of closers.splice(0)) await close();
});

/** Lanes that have committed one message, and gather the verdicts of the keys a, b and c. */
async function gathering(options: ScriptedOptions = {}) {
  const { engine } = fileEngine('/data', { fileSystem: SimulatedDisk.empty(1) });
  await engine.open();
  const log = await engine.create('t');
  const commit = jest.spyOn(log.checkpoints, 'commit');
  const commits = (): number[] => commit.mock.calls.map(([, { nextOffset }]) => nextOffset);
  const committedAtSend: (number | undefined)[] = [];
  const scripted = new ScriptedDispatcher(engine, { order: 'key', gatherMs: NEVER_MS, ...options }, () => {
    committedAtSend.push(scripted.status?.progress?.nextOffset);
    return REPLIES.ack;
  });
  closers.push(() => scripted.kill().then(() => engine.close()));
  const send = async (key: string, to = log): Promise<void> => {
    const count = scripted.attempts.length + 1;
    await to.append(keyed([key]));
    await until(() => scripted.attempts.length === count);
  };
  await send('first');
  await until(() => scripted.status?.progress?.nextOffset === 1);
  for (const key of ['a', 'b', 'c']) await send(key);
  return { engine, scripted, commits, committedAtSend, send };
}

describe('lanes that gather verdicts', () => {
  it('commit the first verdict at once, and the others together when they stop', async () => {
    const { scripted, commits } = await gathering();
    expect(commits()).toEqual([1]);
    await scripted.stop();
    expect(commits()).toEqual([1, 4]);
  });

  it('commit when the time is over', async () => {
    const { commits } = await gathering({ gatherMs: 50 });
    await until(() => commits().at(-1) === 4);
    expect(commits().length).toBeLessThanOrEqual(4);
  });

  it.each<[string, ScriptedOptions, string]>([
    ['its key', {}, 'b'],
    ['a permit', { concurrency: 3 }, 'd'],
  ])('commit before they send a message that waits for %s', async (_, options, key) => {
    const { commits, committedAtSend, send } = await gathering(options);
    await send(key);
    expect([commits(), committedAtSend.at(-1)]).toEqual([[1, 4], 4]);
  });

  it('commit when a message of another topic waits for a permit', async () => {
    const { engine, commits, send } = await gathering({ concurrency: 3 });
    await send('d', await engine.create('u'));
    expect(commits()).toEqual([1, 4]);
  });

  it('commit for a pause', async () => {
    const { scripted, commits } = await gathering();
    scripted.run.follow({ ...NO_DIRECTIVES, isPaused: true });
    await scripted.run.paused();
    expect(commits()).toEqual([1, 4]);
  });
});

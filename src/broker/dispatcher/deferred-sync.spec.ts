import { afterEach, beforeAll, describe, expect, it, jest } from '@jest/globals';
import { Logger } from '@nestjs/common';
import { powerCut, type DiskState } from '../../../test/crash/disk-state.js';
import { SimulatedDisk } from '../../../test/crash/simulated-disk.js';
import { fileEngine } from '../../../test/support/file-engine.js';
import { Gate } from '../../../test/support/gate.js';
import {
  keyed,
  REPLIES,
  type Script,
  ScriptedDispatcher,
  type ScriptedOptions,
} from '../../../test/support/scripted-dispatcher.js';
import { until } from '../../../test/support/until.js';
import { NO_DIRECTIVES } from './directives.js';

const FILE = '/data/t/checkpoints/d.checkpoint';
const COUNT = 50;
const SYNC_MS = 100;

const closers: (() => Promise<void>)[] = [];
beforeAll(() => Logger.overrideLogger(false));
afterEach(async () => {
  for (const close of closers.splice(0)) await close();
  jest.restoreAllMocks();
});

const offsetIn = (state: DiskState): number =>
  Number(SimulatedDisk.of(state, 1).files().get(FILE)?.readBigInt64BE(0) ?? 0);

/** A dispatcher with the option, on a topic of `COUNT` messages. */
async function start(script?: Script, options: ScriptedOptions = {}) {
  const disk = SimulatedDisk.empty(1);
  const { engine } = fileEngine('/data', { fileSystem: disk });
  await engine.open();
  const log = await engine.create('t');
  await log.append(keyed(Array.from({ length: COUNT }, () => 'key')));
  await log.committed('d');
  const firstCall = disk.calls.length;
  const scripted = new ScriptedDispatcher(engine, { checkpointSyncMs: SYNC_MS, ...options }, script);
  closers.push(() => scripted.kill().then(() => engine.close()));
  return {
    disk,
    engine,
    log,
    scripted,
    syncs: () => disk.calls.slice(firstCall).filter(({ operation, path }) => operation === 'sync' && path === FILE),
    afterKill: () => offsetIn(disk.state),
    afterPowerCut: () => offsetIn(powerCut(disk.state, () => 'lost')),
  };
}

describe('a dispatcher with checkpointSyncMs', () => {
  it.each<[ScriptedOptions, number]>([
    [{}, 2],
    [{ checkpointSyncMs: undefined }, COUNT],
    [{ checkpointSyncMs: 0 }, COUNT],
    [{ order: 'key' }, COUNT],
  ])('with %j syncs 50 messages %i times', async (options, count) => {
    const { scripted, syncs, afterPowerCut } = await start(undefined, options);
    await scripted.drain();
    expect([syncs().length, afterPowerCut()]).toEqual([count, COUNT]);
  });

  it('writes each checkpoint before the next send, so that a kill repeats one message', async () => {
    const written: number[] = [];
    const { scripted, afterKill } = await start(() => (written.push(afterKill()), REPLIES.ack));
    await scripted.drain();
    expect(written).toEqual(Array.from({ length: COUNT }, (_, offset) => offset));
  });

  it('syncs in time while a call hangs', async () => {
    const hanging = new Gate();
    const { scripted, afterPowerCut } = await start(({ offset }) =>
      offset === 10 ? hanging.opened.then(() => REPLIES.ack) : REPLIES.ack,
    );
    await scripted.settle();
    expect(afterPowerCut()).toBe(1);
    scripted.clock.advance(SYNC_MS);
    await scripted.settle();
    expect(afterPowerCut()).toBe(10);
  });

  it('makes no additional commit for messages that are far apart', async () => {
    const { scripted, log, syncs, afterPowerCut } = await start();
    await scripted.drain();
    const before = syncs().length;
    for (let sent = 1; sent <= 3; sent += 1) {
      scripted.clock.advance(SYNC_MS);
      await log.append(keyed(['key']));
      await scripted.settle();
      expect([syncs().length - before, afterPowerCut(), scripted.clock.waiting]).toEqual([sent, COUNT + sent, 0]);
    }
  });

  it('syncs before it stops', async () => {
    const { scripted, afterPowerCut } = await start();
    await scripted.settle();
    expect(afterPowerCut()).toBe(1);
    await scripted.stop();
    expect(afterPowerCut()).toBe(COUNT);
  });

  it('syncs before it hands the topic over', async () => {
    const { scripted, engine, afterPowerCut } = await start();
    await scripted.settle();
    const atRelease: number[] = [];
    jest.spyOn(engine.claimTable, 'release').mockImplementation(() => void atRelease.push(afterPowerCut()));
    engine.claimTable.revoke('d', 't');
    await until(() => atRelease.length > 0);
    expect(atRelease).toEqual([COUNT]);
  });

  it.each([3, 30])('syncs a seek to offset %i, and the timer does not take it back', async (target) => {
    const { scripted, afterPowerCut } = await start(({ offset }) => {
      const move = { id: 'move', offsets: new Map([['t', target]]) };
      if (offset === 10) scripted.run.follow({ ...NO_DIRECTIVES, move });
      return REPLIES.ack;
    });
    await scripted.settle();
    expect(afterPowerCut()).toBe(target);
    await scripted.drain();
    expect(afterPowerCut()).toBe(target);
  });

  it.each(['reject', 'nack'] as const)('syncs before it goes on after a message that got a %s', async (reply) => {
    const durable = new Map<number, number>();
    const { scripted, afterPowerCut } = await start(
      ({ offset, attempt }) => {
        durable.set(offset, afterPowerCut());
        return offset === 10 && attempt === 1 ? REPLIES[reply] : REPLIES.ack;
      },
      { backoff: { initialMs: 1 } },
    );
    await scripted.drain();
    expect([durable.get(10), durable.get(11), durable.get(12)]).toEqual([1, 11, 11]);
  });

  it('retries a failed sync, and sends only one more message meanwhile', async () => {
    const { scripted, disk, log, afterPowerCut } = await start();
    await scripted.settle();
    const commit = jest.spyOn(log.checkpoints, 'commit').mockRejectedValue(new Error('EIO'));
    scripted.clock.advance(SYNC_MS);
    await scripted.settle();
    await log.append(keyed(['key', 'key']));
    await scripted.settle();
    expect(commit.mock.calls.map(([, , maySkipSync]) => maySkipSync)).toEqual([false, false]);
    expect(scripted.offsets.at(-1)).toBe(COUNT);
    commit.mockRestore();
    await scripted.drain();
    expect([afterPowerCut(), offsetIn(disk.state)]).toEqual([COUNT + 2, COUNT + 2]);
  });
});

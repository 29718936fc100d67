import { beforeEach, describe, expect, it, jest } from '@jest/globals';
import { Gate } from '../../../../test/support/gate.js';
import { failing, LaneFixture } from '../../../../test/support/lane-fixture.js';
import { keyed, REPLIES } from '../../../../test/support/scripted-dispatcher.js';
import { until } from '../../../../test/support/until.js';

const repeat = <T>(count: number, of: (index: number) => T): T[] => Array.from({ length: count }, (_, at) => of(at));

describe('concurrent delivery', () => {
  const fixture = new LaneFixture();
  const checkpoint = (): number | undefined => fixture.log.positions.get('d');

  it.each([
    ['key', [0, 2, 3, 4]],
    ['none', [0, 1, 2, 3]],
  ] as const)('with order %s, fills its permits with the messages that may overlap', async (order, first) => {
    fixture.engine.withTopic('t', keyed(['a', 'a', 'b', undefined, undefined, 'c']));
    const gate = new Gate();
    const scripted = await fixture.start({ order, concurrency: 4 }, () => gate.opened.then(() => REPLIES.ack));
    expect(scripted.offsets).toEqual(first);
    gate.open();
    await scripted.drain();
    expect([scripted.offsets.toSorted(), scripted.maxInFlight, checkpoint()]).toEqual([[0, 1, 2, 3, 4, 5], 4, 6]);
  });

  it('shares the permits among topics, also in topic order', async () => {
    for (const topic of ['a', 'b', 'c']) fixture.engine.withTopic(topic, keyed(repeat(50, String)));
    for (const order of ['none', 'topic'] as const) {
      for (const each of fixture.engine.logs.values()) each.positions.clear();
      const scripted = await fixture.restart({ order, concurrency: 2 });
      expect([scripted.attempts.length, scripted.maxInFlight]).toEqual([150, 2]);
      expect(new Set(scripted.attempts.slice(0, 10).map(({ topic }) => topic)).size).toBe(3);
    }
  });

  it('sends nothing more of a key, and reuses no permit, until the verdict is durable', async () => {
    fixture.engine.withTopic('t', keyed(['a', 'a', 'b', 'c']));
    const gate = new Gate();
    fixture.engine.faults.commit = () => gate.opened;
    const scripted = await fixture.launch({ concurrency: 2 });
    for (let turn = 0; turn < 50; turn += 1) await new Promise(setImmediate);
    expect(scripted.offsets).toEqual([0, 2]);
    gate.open();
    await scripted.drain();
    expect(scripted.offsets.toSorted()).toEqual([0, 1, 2, 3]);
  });

  it('commits the verdicts of many lanes together', async () => {
    fixture.engine.withTopic('t', keyed(repeat(640, String)));
    let commits = 0;
    fixture.engine.faults.commit = () => void (commits += 1);
    await fixture.start({ concurrency: 64 });
    expect(checkpoint()).toBe(640);
    expect(commits).toBeLessThan(40);
  });

  it('lets a failing key hold back only itself, however many of its messages wait', async () => {
    fixture.engine.withTopic('t', keyed([...repeat(10_000, () => 'bad'), 'a', 'b', 'a']));
    const scripted = await fixture.start({}, failing('bad'));
    expect(scripted.offsets).toEqual([0, 10_000, 10_001, 10_002]);
    expect(scripted.status).toMatchObject({
      state: 'backingOff',
      stuck: [{ offset: 0, key: 'bad', attempts: 1 }],
      progress: { nextOffset: 0, finishedAhead: 3 },
    });
    expect(fixture.log.load('d').state?.length).toBeLessThan(20);

    await fixture.stop();
    fixture.clock.advance(1000);
    const restarted = await fixture.start({}, failing('bad'));
    expect([restarted.offsets, restarted.status?.progress]).toEqual([[0], { nextOffset: 0, finishedAhead: 3 }]);
    restarted.script = () => REPLIES.ack;
    await restarted.drain();
    expect(restarted.offsets.slice(1)).toEqual(repeat(10_000, Number));
    expect(fixture.log.load('d')).toEqual({ nextOffset: 10_003 });
  });

  it('continues a key after its dead letter', async () => {
    fixture.engine.withTopic('t', keyed(['a', 'a', 'b']));
    const scripted = await fixture.start({ maxResends: 1 }, ({ offset }) =>
      offset === 0 ? REPLIES.nack : REPLIES.ack,
    );
    await scripted.drain();
    expect(scripted.offsets).toEqual([0, 2, 0, 1]);
    expect(scripted.deadLetters).toMatchObject([{ offset: 0, attempts: 2 }]);
    expect(scripted.run.counters).toMatchObject({ delivered: 2, deadLettered: 1, nacked: 2 });
  });

  it.each([
    ['rejected', {}, {}],
    ['expired', { ttlMs: 1 }, { timestamp: 1 }],
  ])('holds no permit while it waits to retry the dead letter of a message that is %s', async (_why, ttl, fields) => {
    fixture.engine.withTopic('t', keyed(['a', 'b', 'c'], fields));
    const other = fixture.engine.withTopic('other', []);
    const scripted = await fixture.launch({ concurrency: 2, ...ttl }, ({ topic }) =>
      topic === 't' ? REPLIES.reject : REPLIES.ack,
    );
    const push = jest.spyOn(scripted.deadLetters, 'push').mockImplementation(() => {
      throw new Error('ENOSPC');
    });
    await until(() => push.mock.calls.length >= 2);
    await other.append(keyed(['a'], { timestamp: scripted.clock.now() }));
    await until(() => other.positions.get('d') === 1);
    await scripted.settle();
    const sent = scripted.attempts.length;

    // A retry takes a permit again, and keeps it until the verdict is durable.
    push.mockRestore();
    const gate = new Gate();
    fixture.engine.faults.commit = () => gate.opened;
    scripted.clock.advance(1000);
    for (let turn = 0; turn < 50; turn += 1) await new Promise(setImmediate);
    const written = scripted.deadLetters.length;
    gate.open();
    await scripted.drain();
    expect([written, scripted.deadLetters.length, scripted.attempts.length, checkpoint()]).toEqual([1, 3, sent, 3]);
  });

  it('stalls a topic only when its window is full of stuck keys that cannot be parked', async () => {
    fixture.engine.faults.create = () => Promise.reject(new Error('ENOSPC'));
    fixture.engine.withTopic('t', keyed(['a', 'b', 'c', 'd']));
    const scripted = await fixture.start({ window: 3, concurrency: 2 }, () => REPLIES.busy);
    expect([scripted.offsets, scripted.status?.state]).toEqual([[0, 1, 2], 'window-full']);
    scripted.script = failing('b');
    scripted.run.nudge();
    await scripted.settle();
    expect([scripted.offsets.includes(3), scripted.status?.state, checkpoint()]).toEqual([true, 'backingOff', 1]);
  });

  it('gives resends at most half of the permits', async () => {
    fixture.engine.withTopic('t', keyed(repeat(8, String)));
    const scripted = await fixture.start({ concurrency: 4 }, () => REPLIES.busy);
    const gate = new Gate();
    scripted.script = ({ attempt }) => (attempt === 1 ? REPLIES.ack : gate.opened.then(() => REPLIES.ack));
    scripted.clock.advance(1000);
    await scripted.settle();
    await fixture.log.append(keyed(['new']));
    await scripted.settle();
    expect(scripted.offsets.slice(8)).toEqual([0, 1, 8]);
    gate.open();
  });

  it('probes an unreachable consumer with one request per backoff', async () => {
    fixture.engine.withTopic('t', keyed(repeat(100, String)));
    const scripted = await fixture.start({ concurrency: 4 }, ({ atMs }) =>
      atMs < 10_000 ? REPLIES.down : REPLIES.ack,
    );
    await scripted.drain();
    const duringOutage = scripted.attempts.map(({ atMs }) => atMs).filter((atMs) => atMs < 10_000);
    expect(duringOutage.filter((atMs) => atMs > 0)).toEqual([1000, 3000, 7000]);
    expect(duringOutage.length).toBeLessThanOrEqual(7);
    expect(checkpoint()).toBe(100);
  });

  it('passes filtered, corrupt and void entries, and commits that', async () => {
    const wanted = keyed(['a', 'a', 'a'], { headers: { region: 'eu' } });
    fixture.engine.withTopic('t', [...wanted, ...keyed(['a', 'b'])]).corrupt.add(1);
    const scripted = await fixture.start({ filter: { headers: { region: ['eu'] } } });
    expect([scripted.offsets, checkpoint()]).toEqual([[0, 2], 5]);
    expect(scripted.run.counters).toMatchObject({ delivered: 2, filtered: 2, skippedCorrupt: 1 });
  });

  it('delivers the other keys while one message cannot be read', async () => {
    fixture.engine.withTopic('t', keyed(['bad', 'a']));
    const scripted = await fixture.start({ concurrency: 1 }, failing('bad'));
    fixture.breakReadsOf(0);
    scripted.clock.advance(1000);
    await scripted.settle();
    await fixture.log.append(keyed(['b']));
    await scripted.settle();
    expect(scripted.offsets).toEqual([0, 1, 2]);
    expect(scripted.status?.stuck[0]?.problem?.reason).toBe('reading failed (EIO)');
  });

  it('counts what retention deletes of a stuck key, and continues with the rest', async () => {
    fixture.engine.withTopic('t', keyed(repeat(9000, (at) => (at % 3 === 2 ? 'a' : 'bad'))));
    const scripted = await fixture.start({}, failing('bad'));
    await fixture.log.trim(8700);
    scripted.script = () => REPLIES.ack;
    scripted.attempts.length = 0;
    await scripted.drain();
    expect(scripted.offsets).toEqual(repeat(300, (at) => 8700 + at).filter((at) => at % 3 !== 2));
    expect([scripted.run.counters.lostToRetention, checkpoint()]).toEqual([5800, 9000]);
  });

  describe('after a restart', () => {
    beforeEach(async () => {
      fixture.engine.withTopic('t', keyed(['bad', 'a', 'b']));
      await fixture.start({}, failing('bad'));
    });

    it.each<[string, () => void]>([
      ['is shorter', () => void fixture.log.payloads.pop()],
      ['has other messages at the same offsets', () => void fixture.log.payloads.splice(1, 2, ...keyed(['x', 'y']))],
      [
        'has lost the key of a head, and @retry has too',
        () => void [fixture.log, fixture.engine.internalLogs.get('@retry')].map((log) => log?.corrupt.add(0)),
      ],
    ])('discards its progress for good if the log %s', async (_what, damage) => {
      damage();
      const scripted = await fixture.restart({}, () => REPLIES.busy);
      expect(scripted.offsets).toContain(1);
      expect(fixture.log.load('d').state).toBeUndefined();
    });
  });
});

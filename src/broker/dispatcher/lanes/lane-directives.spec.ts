import { describe, expect, it } from '@jest/globals';
import { Gate } from '../../../../test/support/gate.js';
import { failing, LaneFixture } from '../../../../test/support/lane-fixture.js';
import { keyed, REPLIES, type Script } from '../../../../test/support/scripted-dispatcher.js';
import { NO_DIRECTIVES, type Directives } from '../directives.js';

const PAUSED: Directives = { ...NO_DIRECTIVES, isPaused: true };
const skipping = (offset: number, directives = NO_DIRECTIVES): Directives => ({
  ...directives,
  skips: new Map([['t', offset]]),
});
const seeking = (offset: number): Directives => ({
  ...PAUSED,
  move: { id: 'seek', offsets: new Map([['t', offset]]) },
});
const failsBad = failing('bad');

describe('directives for lanes during a failure', () => {
  const fixture = new LaneFixture();

  it('waits for the attempt in flight at a pause, after it lost a claim during a backoff', async () => {
    fixture.engine.withTopic('t', keyed(['bad']));
    const scripted = await fixture.start({}, failsBad);
    const gate = new Gate();
    scripted.script = () => gate.opened.then(() => REPLIES.ack);
    fixture.engine.revoke('d', 't');
    while (scripted.attempts.length < 2) {
      await scripted.settle();
      scripted.run.nudge();
    }
    scripted.run.follow(PAUSED);
    const inFlightAtPause = scripted.run.paused().then(() => scripted.run.inFlight);
    await scripted.settle();
    gate.open();
    expect(await inFlightAtPause).toBe(0);
  });

  it('skips without waiting for a permit', async () => {
    fixture.engine.withTopic('t', keyed(['bad', 'slow', 'a']));
    const gate = new Gate();
    const script: Script = (attempt) =>
      attempt.offset === 1 ? gate.opened.then(() => REPLIES.ack) : failsBad(attempt);
    const scripted = await fixture.start({ concurrency: 1 }, script);
    await fixture.follow(skipping(0));
    const deadLetters = [...scripted.deadLetters];
    gate.open();
    await scripted.settle();
    expect([scripted.offsets, deadLetters]).toMatchObject([[0, 1, 2], [{ offset: 0 }]]);
  });

  it('does not send a message whose skip was recorded before the start', async () => {
    fixture.engine.withTopic('t', keyed(['a', 'a']));
    const scripted = await fixture.start({}, undefined, skipping(0));
    expect([scripted.offsets, scripted.deadLetters]).toMatchObject([[1], [{ offset: 0 }]]);
  });

  it('skips the first remaining message while paused, after a trim', async () => {
    fixture.engine.withTopic('t', keyed(['a', 'a', 'a']));
    const scripted = await fixture.start({}, undefined, PAUSED);
    await fixture.log.trim(2);
    await fixture.follow(skipping(2, PAUSED));
    expect(scripted.deadLetters).toMatchObject([{ offset: 2 }]);
  });

  it.each([NO_DIRECTIVES, PAUSED])(
    'skips a message that waits behind a deleted one (paused: $isPaused)',
    async (directives) => {
      fixture.engine.withTopic('t', keyed(['bad', 'bad', 'bad']));
      const scripted = await fixture.start({}, failsBad);
      await fixture.follow(directives);
      await fixture.log.trim(2);
      expect(scripted.run.workers.get('t')?.hasFinished(2)).toBe(false);
      await fixture.follow(skipping(2, directives));
      expect([scripted.deadLetters, scripted.run.counters.lostToRetention]).toMatchObject([[{ offset: 2 }], 2]);
    },
  );

  it('does not report a message as finished while its key still searches for it', async () => {
    fixture.engine.withTopic('t', keyed(['bad', 'bad', 'a']));
    await fixture.start({}, failsBad);
    await fixture.stop();
    fixture.breakReadsOf(1);
    fixture.clock.advance(1000);
    const scripted = await fixture.start();
    expect([scripted.offsets, scripted.run.workers.get('t')?.hasFinished(1)]).toEqual([[0], false]);
  });

  it('seeks past a message that it cannot read for a skip', async () => {
    fixture.engine.withTopic('t', keyed(['a', 'b']));
    fixture.breakReadsOf(0);
    const scripted = await fixture.start({}, undefined, skipping(0, PAUSED));
    await fixture.follow(seeking(1));
    expect([scripted.run.hasMoved('t'), fixture.log.load('d')]).toEqual([true, { nextOffset: 1 }]);
  });

  it('seeks past a head that it cannot read after a restart', async () => {
    fixture.engine.withTopic('t', keyed(['bad', 'a', 'b']));
    await fixture.start({}, failsBad);
    await fixture.stop();
    fixture.breakReadsOf(0);
    const scripted = await fixture.start();
    await fixture.follow(seeking(3));
    expect([scripted.run.hasMoved('t'), fixture.log.load('d')]).toEqual([true, { nextOffset: 3 }]);
  });

  it('delivers the messages before an unreadable one without a backoff for each', async () => {
    fixture.engine.withTopic('t', keyed(['a', 'a', 'a']));
    const gate = new Gate();
    const scripted = await fixture.start({}, () => gate.opened.then(() => REPLIES.ack));
    fixture.breakReadsOf(3);
    await fixture.log.append(keyed(['b']));
    await scripted.settle();
    gate.open();
    await scripted.settle();
    expect(scripted.offsets).toEqual([0, 1, 2]);
  });
});

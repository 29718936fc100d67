import { afterEach, describe, expect, it } from '@jest/globals';
import { ErrorCode, MmmqError } from '../../src/foundation/core/index.js';
import { DEFAULT_LIMITS } from '../../src/jobs/queues/model/index.js';
import { Gate } from '../support/gate.js';
import { finishOf, newJob, QUEUE, ScriptedLog, TAKER, TestStore } from './support/store-fixture.js';
import { TinyIndex } from './support/tiny-index.js';

const GAP_MS = 3 * 86_400_000;
const RULES = { completed: { age: 3_600 }, failed: {} };
const OWN_OPTION = { removeOnComplete: false };

const opened: TestStore[] = [];
afterEach(async () => {
  for (const store of opened.splice(0)) await store.close();
});

const jobOf = (id: string | undefined, options = {}, data = '"a text that is too long for its row"') =>
  newJob('job', data, { id, options });

describe.each(['in memory', 'in an index'])('an add after a gap and a restart, with the rows %s', (place) => {
  /** The jobs have completed before the gap, and their bodies are only in the log. */
  async function afterGap(jobs = [jobOf('plain'), jobOf('own', OWN_OPTION)]) {
    const log = new ScriptedLog();
    const earlier = await TestStore.open(log);
    await earlier.call('setRetention', QUEUE, RULES);
    for (const id of await earlier.call('addJobs', QUEUE, jobs)) {
      await earlier.work('take', QUEUE, TAKER);
      await earlier.work('complete', QUEUE, { ...finishOf(id, true), finishedOn: Date.now() - GAP_MS }, '1');
    }
    await earlier.close();
    const store = await TestStore.open(log, false, {
      index: place === 'in an index' ? new TinyIndex(1).options : undefined,
    });
    opened.push(store);
    const add = (...ids: (string | undefined)[]) =>
      store.call(
        'addJobs',
        QUEUE,
        ids.map((id) => jobOf(id)),
      );
    const states = (...ids: string[]) => Promise.all(ids.map((id) => store.call('getState', QUEUE, id)));
    return { log, store, add, states };
  }

  it('replaces only the job without an option of its own', async () => {
    const { add, states } = await afterGap();
    expect(await add('plain', 'own', 'plain')).toEqual(['plain', 'own', 'plain']);
    expect(await states('plain', 'own')).toEqual(['waiting', 'completed']);
  });

  it('follows a rule that may have ended only after a worker has confirmed it', async () => {
    const { store, states } = await afterGap();
    const call = store.store.client({ limits: DEFAULT_LIMITS });
    await call('addJobs', QUEUE, [jobOf('plain')]);
    expect(await states('plain')).toEqual(['completed']);
    await store.call('setRetention', QUEUE, RULES);
    await call('addJobs', QUEUE, [jobOf('plain')]);
    expect(await states('plain')).toEqual(['waiting']);
  });

  it('follows a stricter rule of a deploy, after a worker with a clock ahead has confirmed the old one', async () => {
    const { store, add, states } = await afterGap();
    const setAge = (age: number, since: number) =>
      store.call('setRetention', QUEUE, { completed: { age, since }, failed: {} });
    await setAge(30 * 86_400, Date.now() - GAP_MS);
    await setAge(30 * 86_400, Date.now() + GAP_MS);
    await setAge(3_600, Date.now());
    await add('plain');
    expect(await states('plain')).toEqual(['waiting']);
  });

  it('reads large bodies in several parts', async () => {
    const ids = Array.from({ length: 9 }, (_, n) => `job${n}`);
    const data = JSON.stringify('x'.repeat(400_000));
    const { add, states } = await afterGap(ids.map((id, n) => jobOf(id, n % 2 ? OWN_OPTION : {}, data)));
    await add(...ids);
    expect(await states(...ids)).toEqual(ids.map((_, n) => (n % 2 ? 'completed' : 'waiting')));
  });

  it('is overtaken by no call of its queue, and holds up no other queue', async () => {
    const { log, store, add, states } = await afterGap();
    const disk = new Gate();
    log.before = (operation) => (operation === 'read' ? disk.opened : undefined);
    const calls = Promise.all([add('plain'), add(undefined), states('plain')]);
    await store.call('addJobs', 'bull:other', [jobOf(undefined)]);
    disk.open();
    const [, [later], seen] = await calls;
    const taken = [await store.work('take', QUEUE, TAKER), await store.work('take', QUEUE, TAKER)];
    expect([seen, taken.map(({ job }) => job.id)]).toEqual([['waiting'], ['plain', later]]);
  });

  it('rejects if the read fails, and works afterwards', async () => {
    const { log, add, states } = await afterGap();
    log.before = (operation) => {
      if (operation === 'read') throw new MmmqError(ErrorCode.IO, 'the disk has failed');
    };
    await expect(add('plain')).rejects.toThrow('the disk has failed');
    log.before = () => undefined;
    await add('plain');
    expect(await states('plain')).toEqual(['waiting']);
  });

  it('is stored if the store closes during the read', async () => {
    const { log, add } = await afterGap();
    await Promise.all([add('plain'), opened.pop().close()]);
    opened.push(await TestStore.open(log));
    expect(await opened[0].call('getState', QUEUE, 'plain')).toBe('waiting');
  });
});

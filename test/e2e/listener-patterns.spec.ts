import { describe, expect, it } from '@jest/globals';
import { eventually, listeningApplications } from '../engines/listener-patterns.application.js';
import { describeListenerPatterns } from '../engines/listener-patterns.suite.js';
import { releasedSource } from '../queues/support/released-source.js';
import { temporaryDirectories } from '../support/temporary-directory.js';

const newDirectory = temporaryDirectories();
const start = listeningApplications();
const newPlace = async (shared = true) => ({ storage: { rootDir: await newDirectory() }, shared });

describe('listeners with one name and different patterns on a shared directory', () => {
  describeListenerPatterns(newPlace);

  it('finish a seek in the topics of a process that dies during it', async () => {
    const place = await newPlace();
    const [web, worker] = [await start(place, ['user.*']), await start(place, ['order.*'])];
    await web.untilNodes(2);
    for (const topic of ['user.a', 'order.a']) await web.publish(topic, topic);
    await web.untilDrained();
    await web.call('POST dispatchers/local/pause');
    worker.program.kill('SIGSTOP');
    const seek = web.call('POST dispatchers/local/seek', { to: 'first' });
    await eventually(async () => (await web.get('overview')).lag === 1);
    await worker.program.end('SIGKILL');
    await web.untilNodes(1);
    await start(place, ['order.*']);
    expect(await seek).toMatchObject({ status: 200, body: { lag: 2 } });
  });

  it('are not reported as gone while their process is paused', async () => {
    const place = await newPlace();
    const [web, worker] = [await start(place, ['user.*']), await start(place, ['order.*'])];
    await web.untilNodes(2);
    await web.publish('order.a', 'first');
    await web.untilDrained();
    worker.program.kill('SIGSTOP');
    await web.publish('order.a', 'second');
    await eventually(async () => (await web.get('dispatchers/local')).stoppedPatterns?.[0]?.lag > 0);
    expect((await web.get('overview')).problems).toMatchObject([{ kind: 'unresponsive' }]);
    await worker.program.end('SIGKILL');
  });

  it('work beside 0.4.0, which reads the patterns of both and gets no task to pass on', async () => {
    const [place, { root }] = [await newPlace(), await releasedSource('c11eca9b')];
    const [web, released] = [await start(place, ['user.*']), await start(place, ['order.*'], root)];
    await web.untilNodes(2);
    await web.reject('user.a', 'order.a');
    const task = await released.begin('redrives', { all: true });
    await eventually(async () => (await web.get(task)).problem?.startsWith('only nodes of an older version deliver'));
    await released.close();
    const worker = await start(place, ['order.*']);
    expect(await web.ended(task)).toMatchObject({ state: 'done', delivered: 2, failed: 0 });

    await Promise.all([web.close(), worker.close()]);
    const rolledBack = await start({ ...place, listen: false }, ['none'], root);
    const { settings } = await rolledBack.get('dispatchers/local');
    expect(settings.patterns.toSorted()).toEqual(['order.*', 'user.*']);
  });
});

it('a process that does not share its directory replaces the patterns of its listeners', async () => {
  const place = await newPlace(false);
  await (await start(place, ['order.*'])).close();
  const next = await start(place, ['user.*']);
  await next.publish('order.a', 'unheard');
  expect(await next.get('overview')).toMatchObject({ lag: 0, problems: [] });
});

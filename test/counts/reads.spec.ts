import { resolve } from 'node:path';
import { afterEach, describe, expect, it, jest } from '@jest/globals';
import { FileTopicLog } from '../../src/engines/file/file-topic-log.js';
import { releasedSource } from '../queues/support/released-source.js';
import { directoryNode } from '../support/directory-engine.js';
import { nodeProcesses } from '../support/node-process.js';
import { sharedApplication } from '../support/shared-application.js';
import { temporaryDirectories } from '../support/temporary-directory.js';

jest.setTimeout(180_000);

const TOPIC = 'order.a';
const MESSAGES = 10;
const LISTENERS = [
  ['orders', TOPIC],
  ['mails', TOPIC],
];

const newProcess = nodeProcesses();
const newDirectory = temporaryDirectories();
afterEach(() => void jest.restoreAllMocks());

/** How often a process with two listeners asks the owner, which is this process, to read for each new message. */
async function readsPerMessage(root: string): Promise<number> {
  const { dir, start, seen, lines } = await sharedApplication(newProcess, await newDirectory());
  const owner = directoryNode(dir, { segmentMaxBytes: 1 << 20 });
  await owner.open();
  try {
    const [worker, web] = await Promise.all([start('worker', { root, listeners: LISTENERS }), start('web')]);
    const deliver = async (text: string): Promise<void> => {
      await web.run('publish', TOPIC, { text });
      await seen(new RegExp(`worker got ${TOPIC} ${text}$`), LISTENERS.length);
    };
    // The first message creates the topic, so it may precede the claims.
    await deliver('first');
    const read = jest.spyOn(FileTopicLog.prototype, 'read');
    for (let n = 0; n < MESSAGES; n += 1) await deliver(`m${n}`);
    const reads = (read.mock.contexts as FileTopicLog[]).filter(({ topic }) => topic === TOPIC);
    await Promise.all([worker.close(), web.close()]);
    expect([lines(/ got /).length, lines(/ error /)]).toEqual([(1 + MESSAGES) * LISTENERS.length, []]);
    return reads.length / MESSAGES;
  } finally {
    await owner.close();
  }
}

describe('the reads for a message on a shared directory', () => {
  it('are none if its listeners keep up', async () => {
    expect(await readsPerMessage(resolve('dist'))).toBe(0);
  });

  it('are one for each listener of version 0.4.0, which does not ask for entries', async () => {
    expect(await readsPerMessage((await releasedSource('c11eca9b')).root)).toBe(LISTENERS.length);
  });
});

import { Socket } from 'node:net';
import { afterEach, describe, expect, it, jest } from '@jest/globals';
import { ALL, joined, payloads, range, text } from '../../../test/conformance/engine-calls.js';
import { directoryNode, type DirectoryNodeOptions } from '../../../test/support/directory-engine.js';
import { FaultyFileSystem } from '../../../test/support/faulty-file-system.js';
import { temporaryDirectories } from '../../../test/support/temporary-directory.js';
import { until } from '../../../test/support/until.js';
import { type Claim, ErrorCode, type ReadLimits } from '../../core/index.js';
import { OwnerLink } from '../../ownership/owner-link.js';
import { FileTopicLog } from '../file/file-topic-log.js';
import { MAX_KEPT_BYTES, PushedEntries } from './pushed-entries.js';
import { MAX_PUSHED_BYTES } from './serve-node.js';

const closers: (() => Promise<void>)[] = [];
afterEach(async () => {
  jest.restoreAllMocks();
  for (const close of closers.splice(0).toReversed()) await close();
});
const newDirectory = temporaryDirectories();

const texts = (from: number, to: number): string[] => range(from, to).map(text);

/** An owner, and a node that holds a claim on the topic `t`. */
async function ownerAndNode(options: DirectoryNodeOptions = { segmentMaxBytes: 1 << 24 }) {
  const dir = await newDirectory();
  const open = async () => {
    const engine = directoryNode(dir, options);
    closers.push(() => engine.close());
    await engine.open();
    return Object.assign(engine, { t: await engine.create('t') });
  };
  const owner = await open();
  const request = jest.spyOn(OwnerLink.prototype, 'request');
  const node = await open();
  const { socket } = request.mock.contexts.at(-1) as { socket: Socket };
  const { claims, membership } = await joined(node);
  const fileRead = jest.spyOn(FileTopicLog.prototype, 'read');
  /** What the node reads once it knows of all appends, and whether it had to ask the owner. */
  const read = async (offset: number, limits: ReadLimits = ALL) => {
    await node.refresh();
    fileRead.mockClear();
    const entries = await node.t.read(offset, limits);
    return [fileRead.mock.calls.length > 0 ? 'asked' : 'pushed', ...entries.map(({ payload }) => String(payload))];
  };
  return { owner, node, socket, claim: claims[0] as Claim, membership, read };
}

describe('a node that delivers a topic', () => {
  it('has the new entries when it hears of them, as they were stored', async () => {
    const { owner, node, read } = await ownerAndNode();
    const seen = new Promise((resolve) => node.t.onArrival(() => resolve(node.t.read(0, ALL))));
    const fileRead = jest.spyOn(FileTopicLog.prototype, 'read');
    const reused = Buffer.from(text(0));
    await owner.t.append([reused]);
    reused.fill(0);
    expect([await seen, fileRead.mock.calls]).toEqual([[{ offset: 0, payload: Buffer.from(text(0)) }], []]);
    await node.t.append(payloads(1, 3));
    expect(await read(0)).toEqual(['pushed', ...texts(0, 3)]);
  });

  it('reads them within the limits, but at least one', async () => {
    const { owner, read } = await ownerAndNode();
    await owner.t.append(payloads(0, 5));
    expect(await read(1, { ...ALL, maxCount: 2 })).toEqual(['pushed', ...texts(1, 3)]);
    expect(await read(1, { ...ALL, maxBytes: 3 * text(0).length })).toEqual(['pushed', ...texts(1, 4)]);
    expect(await read(1, { ...ALL, maxBytes: 1 })).toEqual(['pushed', text(1)]);
  });

  it('gets no second copy of an id', async () => {
    const { node, read } = await ownerAndNode();
    await node.t.append(payloads(0, 3), { checkedTo: 0, idOf: (index) => ['x', 'x', 'y'][index] });
    expect(await read(0)).toEqual(['pushed', text(0), text(2)]);
  });

  it('gets only what a failed append has stored', async () => {
    const fileSystem = new FaultyFileSystem();
    const { owner, read } = await ownerAndNode({ fileSystem });
    // The first segment takes only some of the messages.
    const repair = fileSystem.fail({ operation: 'write', path: /[1-9]\d*\.mmm$/, errno: 'EIO' });
    const { offsets, failure } = await owner.t.append(payloads(0, 8));
    expect([offsets.length > 0, offsets.length < 8, failure?.code]).toEqual([true, true, ErrorCode.APPEND_FAILED]);
    expect((await owner.t.append(payloads(8, 10))).offsets).toEqual([]);
    expect(await read(0)).toEqual(['pushed', ...texts(0, offsets.length)]);
    repair();
    await owner.t.append(payloads(10, 11));
    expect(await read(0)).toEqual(['pushed', ...texts(0, offsets.length), text(10)]);
  });

  it('reads a large append itself, and gets the next', async () => {
    const { owner, read } = await ownerAndNode();
    const large = 'x'.repeat(MAX_PUSHED_BYTES + 1);
    await owner.t.append(payloads(0, 1));
    await owner.t.append([Buffer.from(large)]);
    expect(await read(0)).toEqual(['asked', text(0), large]);
    await owner.t.append(payloads(2, 3));
    expect(await read(1)).toEqual(['asked', large, text(2)]);
    expect(await read(2)).toEqual(['pushed', text(2)]);
  });

  it('keeps an entry until all its claims on the topic have passed it', async () => {
    const { owner, node, claim, read } = await ownerAndNode();
    const [other] = (await joined(node, 'other')).claims as [Claim];
    await owner.t.append(payloads(0, 3));
    await node.refresh();
    await claim.commit({ nextOffset: 3 });
    expect(await read(0)).toEqual(['pushed', ...texts(0, 3)]);
    await other.commit({ nextOffset: 2 });
    expect(await read(1)).toEqual(['asked', ...texts(1, 3)]);
    expect(await read(2)).toEqual(['pushed', text(2)]);
  });

  it.each(['releases', 'leaves'])('frees the entries and gets no more when it %s', async (end) => {
    const { owner, claim, membership, read } = await ownerAndNode();
    await owner.t.append(payloads(0, 1));
    expect(await read(0)).toEqual(['pushed', text(0)]);
    if (end === 'releases') claim.release();
    else await membership.leave();
    expect(await read(0)).toEqual(['asked', text(0)]);
    const add = jest.spyOn(PushedEntries.prototype, 'add');
    await owner.t.append(payloads(1, 2));
    expect([await read(1), add.mock.calls]).toEqual([['asked', text(1)], []]);
  });

  it('cannot read what a purge has deleted', async () => {
    const { owner, read } = await ownerAndNode();
    await owner.t.append(payloads(0, 3));
    await owner.t.trim(3);
    await expect(read(0)).rejects.toMatchObject({ code: ErrorCode.TRIMMED });
    await owner.t.append(payloads(3, 4));
    expect(await read(3)).toEqual(['pushed', text(3)]);
  });

  it('reads from the files of the next owner', async () => {
    const { owner, read } = await ownerAndNode();
    await owner.t.append(payloads(0, 2));
    expect(await read(0)).toEqual(['pushed', ...texts(0, 2)]);
    await owner.close();
    expect(await read(0)).toEqual(['asked', ...texts(0, 2)]);
  });

  it('gets no more entries than its socket takes while it does not read', async () => {
    const { owner, node, socket, read } = await ownerAndNode();
    const write = jest.spyOn(Socket.prototype, 'write');
    const isFull = () => (write.mock.contexts as Socket[]).some((each) => each.writableNeedDrain);
    const append = () => owner.t.append([Buffer.alloc(MAX_PUSHED_BYTES, 'x')]);
    socket.pause();
    await until(async () => (await append(), isFull()));
    const add = jest.spyOn(PushedEntries.prototype, 'add');
    // Some of these may still fit into the kernel's buffer.
    for (let count = 0; count < 40; count += 1) await append();
    await owner.t.append(payloads(0, 1));
    socket.resume();
    await until(() => node.t.nextOffset === owner.t.nextOffset);
    expect(add.mock.calls.length).toBeLessThan(owner.t.nextOffset - 20);
    expect(await read(node.t.nextOffset - 1)).toEqual(['asked', text(0)]);
  });
});

describe('the pushed entries of a node', () => {
  const QUARTER = [Buffer.alloc(MAX_KEPT_BYTES / 4)];

  it('share one budget, which drops the topic that has waited longest', () => {
    const pushed = new PushedEntries();
    const topics = ['a', 'b', 'c', 'd', 'e'];
    for (const topic of topics) pushed.add(topic, 0, QUARTER, [1]);
    expect(topics.filter((topic) => pushed.read(topic, 0, 1, ALL) !== undefined)).toEqual(['c', 'd', 'e']);
  });

  it('return their bytes to the budget when they are delivered', () => {
    const pushed = new PushedEntries();
    pushed.add('paused', 0, QUARTER, [1]);
    for (const offset of range(0, 10)) {
      pushed.add('busy', offset, QUARTER, [2]);
      pushed.advance('busy', 2, offset + 1);
    }
    expect(pushed.read('paused', 0, 1, ALL)).toHaveLength(1);
  });
});

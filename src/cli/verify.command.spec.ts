import { execFileSync } from 'node:child_process';
import { appendFile, cp, mkdir, rm, symlink, truncate, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { describe, expect, it } from '@jest/globals';
import { ChangingFileSystem } from '../../test/support/changing-file-system.js';
import {
  append,
  checkpoint,
  DAMAGES,
  ENTRY,
  idx,
  int64,
  LAST,
  createDataDirectory,
  MESSAGES,
  mmm,
  OLDER,
  overwrite,
  TOPIC,
} from '../../test/support/damaged-directory.js';
import { FaultyFileSystem } from '../../test/support/faulty-file-system.js';
import { fileEngine } from '../../test/support/file-engine.js';
import { mmmq, RecordingProgress } from '../../test/support/recording-terminal.js';
import { snapshot, temporaryDirectories } from '../../test/support/temporary-directory.js';
import type { TopicReport, VerificationReport } from '../engines/file/offline/verification.js';

const newDirectory = temporaryDirectories();
const GOLDEN = join(import.meta.dirname, '../../test/golden/mmmq/data');

async function dataDirectory(): Promise<string> {
  const rootDir = join(await newDirectory(), 'data');
  await createDataDirectory(rootDir);
  return rootDir;
}

/** Runs `verify --json`, asserts that it changed nothing, and returns the report and its first topic. */
async function verified(
  rootDir: string,
  ...options: string[]
): Promise<{ code: number; report: VerificationReport; topic: TopicReport }> {
  const before = await snapshot(rootDir);
  const { code, output } = await mmmq(['verify', rootDir, '--json', ...options]);
  expect(await snapshot(rootDir)).toEqual(before);
  const report = JSON.parse(output) as VerificationReport;
  const [topic] = report.topics;
  if (topic === undefined) throw new Error('no topic');
  return { code, report, topic };
}

describe('verify', () => {
  it('reports the golden directory as clean, counts its contents and leaves no lock file', async () => {
    const rootDir = join(await newDirectory(), 'data');
    await cp(GOLDEN, rootDir, { recursive: true });
    const { code, report } = await verified(rootDir);
    expect(code).toBe(0);
    expect(report).toMatchObject({ rootDir, live: false, obstacles: [], leftovers: [] });
    expect(report.topics.map(({ topic, segments, corruptMessages }) => [topic, segments, corruptMessages])).toEqual([
      ['notification.sent', 1, 0],
      ['order.created', 2, 0],
    ]);
    expect((await mmmq(['verify', rootDir])).output).toMatch(
      /order\.created: 2 segments, \d+ messages, \d+ bytes\n[^]*Clean\.\n$/,
    );
  });

  it('reports segments, messages, bytes and checkpoints', async () => {
    const { code, topic } = await verified(await dataDirectory());
    expect(code).toBe(0);
    expect(topic).toEqual({
      topic: TOPIC,
      segments: 2,
      messages: 5,
      bytes: 5 * ENTRY,
      corruptMessages: 0,
      corrupt: [],
      refusals: [],
      remnants: [],
      damagedIndexes: [],
      checkpoints: [{ dispatcher: 'order-dispatcher', offset: 0 }],
      obstacles: [],
      unfinishedRepairs: [],
      leftovers: [],
    });
  });

  it.each([[[]], [['--json']]])('reports progress with options %j', async (options) => {
    const progress = new RecordingProgress();
    await mmmq(['verify', await dataDirectory(), ...options], undefined, progress);
    expect(progress.parts).toEqual([`${5 * ENTRY} of ${5 * ENTRY} bytes`]);
  });

  it.each(DAMAGES)('finds $found', async ({ make, expectedError }) => {
    const rootDir = await dataDirectory();
    await make(rootDir);
    const { code, topic } = await verified(rootDir);
    expect(code).toBe(1);
    expect(
      topic.refusals.map(({ file, position, reason }) => `${file}, byte ${position}: ${reason}`).join('\n'),
    ).toMatch(expectedError);
    const { output } = await mmmq(['verify', rootDir]);
    expect(output).toMatch(expectedError);
    expect(output).toContain(`"npx mmmq repair ${rootDir}"`);
  });

  it('reports every corrupt entry with its offset, file, position and reason', async () => {
    const rootDir = await dataDirectory();
    await overwrite(join(rootDir, mmm(OLDER)), ENTRY + 10, Buffer.from('#'));
    await overwrite(join(rootDir, mmm(LAST)), 0, Buffer.from([0, 0, 0, 99]));
    const { code, topic } = await verified(rootDir);
    expect(code).toBe(1);
    expect(topic).toMatchObject({ messages: 5, corruptMessages: 2, refusals: [] });
    expect(topic.corrupt).toEqual([
      { offset: 1, file: join(rootDir, mmm(OLDER)), position: ENTRY, reason: 'checksum mismatch' },
      { offset: 3, file: join(rootDir, mmm(LAST)), position: 0, reason: 'invalid length' },
    ]);
  });

  it('reports the same corrupt messages as the broker does on delivery', async () => {
    const rootDir = await dataDirectory();
    await overwrite(join(rootDir, idx(OLDER)), 8, int64(0));
    await overwrite(join(rootDir, mmm(LAST)), ENTRY + 9, Buffer.from('##'));
    const { engine } = fileEngine(rootDir);
    const [served] = await engine.open();
    const corrupt: number[] = [];
    for (let offset = 0; offset < 5; offset += 1) {
      const [entry] = (await served?.read(offset, { maxCount: 1, maxBytes: 100 })) ?? [];
      if (entry?.corruption !== undefined) corrupt.push(offset);
    }
    await engine.close();
    expect(corrupt).toEqual([1, 4]);
    expect((await verified(rootDir)).topic.corrupt.map(({ offset }) => offset)).toEqual(corrupt);
  });

  it('does not report a message as corrupt because of trailing bytes that startup rejects', async () => {
    const rootDir = await dataDirectory();
    await append(join(rootDir, mmm(OLDER)), Buffer.from('tail'));
    const { topic } = await verified(rootDir);
    expect(topic).toMatchObject({ messages: 5, corruptMessages: 0, refusals: [{ file: join(rootDir, mmm(OLDER)) }] });
    expect((await mmmq(['dump', rootDir, TOPIC])).output).not.toContain('corrupt');
  });

  it('finds checkpoints that are unreadable or past the end', async () => {
    const rootDir = await dataDirectory();
    await writeFile(join(rootDir, checkpoint('a')), int64(6));
    await writeFile(join(rootDir, checkpoint('b')), int64(5));
    await writeFile(join(rootDir, checkpoint('c')), '');
    const { code, topic } = await verified(rootDir);
    expect(code).toBe(1);
    expect(topic.checkpoints).toEqual([
      { dispatcher: 'a', offset: 6, problem: 'beyond the end' },
      { dispatcher: 'b', offset: 5 },
      { dispatcher: 'c', problem: 'unreadable' },
      { dispatcher: 'order-dispatcher', offset: 0 },
    ]);
  });

  it('distinguishes what the next startup repairs from what prevents startup', async () => {
    const rootDir = await dataDirectory();
    await append(join(rootDir, mmm(LAST)), Buffer.from('half an ent'));
    await append(join(rootDir, idx(LAST)), Buffer.from([0, 0, 0, 0, 1]));
    const { code, topic } = await verified(rootDir);
    expect(code).toBe(1);
    expect(topic).toMatchObject({ messages: 5, corruptMessages: 0, refusals: [] });
    expect(topic.remnants.map(({ file }) => file)).toEqual([join(rootDir, idx(LAST)), join(rootDir, mmm(LAST))]);
    expect((await mmmq(['verify', rootDir])).output).toMatch(/Problems found, but startup will succeed/);
  });

  it('uses the checkpoint to distinguish messages that startup keeps from an unacknowledged append', async () => {
    const rootDir = await dataDirectory();
    await truncate(join(rootDir, idx(LAST)), 8);
    const reasons = async (): Promise<string[]> => (await verified(rootDir)).topic.remnants.map(({ reason }) => reason);
    expect(await reasons()).toEqual([expect.stringContaining('an unacknowledged append')]);

    await writeFile(join(rootDir, checkpoint('order-dispatcher')), int64(5));
    expect(await reasons()).toEqual([expect.stringContaining('the positions in bytes 8 to 15 are missing')]);
    expect((await verified(rootDir)).topic).toMatchObject({
      messages: 5,
      corruptMessages: 0,
      damagedIndexes: [],
      checkpoints: [{ offset: 5 }],
    });

    expect(await mmmq(['repair', rootDir, '--write'])).toMatchObject({ code: 0 });
    expect(await mmmq(['verify', rootDir])).toMatchObject({ code: 0 });
  });

  it('omits the byte position of a damaged message whose record is invalid', async () => {
    const rootDir = join(await newDirectory(), 'data');
    await createDataDirectory(rootDir, 5 * ENTRY);
    await overwrite(join(rootDir, idx(OLDER)), 8, int64(-1));
    await overwrite(join(rootDir, mmm(OLDER)), ENTRY + 10, Buffer.from('#'));
    const { topic } = await verified(rootDir);
    expect(topic.corrupt).toEqual([
      { offset: 1, file: join(rootDir, mmm(OLDER)), reason: 'its indexed position is past the end of the segment' },
    ]);
    expect((await mmmq(['verify', rootDir])).output).toContain(`corrupt: offset 1 (${mmm(OLDER)}): `);
  });

  it('lists unknown entries and follows no links', async () => {
    const rootDir = await dataDirectory();
    await writeFile(join(rootDir, 'a file'), 'mine');
    await writeFile(join(rootDir, TOPIC, 'notes.txt'), 'mine');
    await writeFile(join(rootDir, TOPIC, 'checkpoints', 'notes.txt'), 'mine');
    await mkdir(join(rootDir, 'empty'));
    await mkdir(join(rootDir, 'lost+found'));
    await mkdir(join(rootDir, 'photos'));
    await writeFile(join(rootDir, 'photos', 'cat.jpg'), 'cat');
    await symlink(join(rootDir, TOPIC), join(rootDir, 'a link'));
    const { code, report, topic } = await verified(rootDir);
    expect(code).toBe(1);
    expect(report.topics.length).toBe(1);
    expect(report.leftovers).toEqual(['a file', 'a link', 'photos/cat.jpg'].map((name) => join(rootDir, name)));
    expect(topic.leftovers).toEqual(
      ['checkpoints/notes.txt', 'notes.txt']
        .map((name) => join(rootDir, TOPIC, name))
        .sort()
        .toReversed(),
    );
  });

  it.each<[what: string, put: (path: string) => unknown]>([
    ['a directory', (path) => mkdir(path)],
    ['a link', (path) => symlink(import.meta.filename, path)],
    ['a pipe', (path) => execFileSync('mkfifo', [path])],
  ])('reports %s that blocks a checkpoint and stalls its dispatcher, with a command to move it', async (_what, put) => {
    const rootDir = await dataDirectory();
    const path = join(rootDir, checkpoint('a'));
    await put(path);
    const { code, output } = await mmmq(['verify', rootDir]);
    expect(code).toBe(1);
    expect(output).toMatch(
      new RegExp(
        `blocking entry: ${checkpoint('a')}: .* checkpoint path of dispatcher a: ` +
          `its deliveries .* stall until .*: mv ${path} `,
      ),
    );
    expect(output).toMatch(/Startup will succeed, but move the blocking entries away\.\n$/);
    expect(output).not.toMatch(/leftover|but startup will succeed/);
    expect(JSON.parse((await mmmq(['verify', rootDir, '--json', '--live'])).output)).toMatchObject({
      topics: [
        {
          obstacles: [
            { path, reason: expect.stringContaining('dispatcher a'), remedy: expect.stringContaining(`mv ${path} `) },
          ],
        },
      ],
    });
  });

  it('reports an entry that blocks the checkpoints directory and stalls all deliveries', async () => {
    const rootDir = await dataDirectory();
    const path = join(rootDir, TOPIC, 'checkpoints');
    await rm(path, { recursive: true });
    await writeFile(path, '');
    const { code, topic } = await verified(rootDir);
    expect(code).toBe(1);
    expect(topic).toMatchObject({
      obstacles: [{ path, reason: expect.stringContaining('all deliveries of this topic stall') }],
      leftovers: [],
    });
    expect((await mmmq(['verify', rootDir])).output).toContain(`: mv ${path} ${rootDir}.${TOPIC}.checkpoints\n`);
    // A directory that is not a topic has no deliveries to block.
    await mkdir(join(rootDir, 'photos'));
    await writeFile(join(rootDir, 'photos', 'checkpoints'), '');
    expect((await verified(rootDir)).report.leftovers).toEqual([join(rootDir, 'photos', 'checkpoints')]);
  });

  it('reports a link that blocks a topic from storing and delivering messages', async () => {
    const rootDir = await dataDirectory();
    await symlink(join(rootDir, TOPIC), join(rootDir, 'a.link'));
    const { code, output } = await mmmq(['verify', rootDir]);
    expect(code).toBe(1);
    expect(output).toMatch(
      /blocking entry: a\.link: .* links are not followed: messages of topic a\.link are neither .*: mv /,
    );
  });

  it('escapes control characters in file names', async () => {
    const rootDir = await dataDirectory();
    await writeFile(join(rootDir, TOPIC, '\u001b[31mred\nClean.'), '');
    expect((await mmmq(['verify', rootDir])).output).toContain(
      `leftover: ${TOPIC}/\\u001b[31mred\\u000aClean. is not a broker file`,
    );
  });

  it.each([
    ['.mmmq.reserve', 'reserves no disk space'],
    ['.mmmq.synced', 'startup syncs all topics'],
    ['.mmmq.extents', 'the end of a log is not noticed'],
  ])('reports an entry that blocks %s', async (name, what) => {
    const rootDir = await dataDirectory();
    const path = join(rootDir, name);
    await writeFile(path, 'it');
    expect(await mmmq(['verify', rootDir])).toMatchObject({ code: 0 });
    await rm(path);
    await mkdir(path);
    expect((await verified(rootDir)).report.obstacles.map((obstacle) => obstacle.path)).toEqual([path]);
    const { code, output } = await mmmq(['verify', rootDir]);
    expect(code).toBe(1);
    expect(output).toMatch(
      new RegExp(
        `blocking entry: ${name}: .* ${what} .*: mv .*\\nProblems found\\. Startup will succeed, ` +
          'but move the blocking entries away\\.\\n$',
      ),
    );
    expect(output).toContain(`: mv ${path} ${rootDir}.${name}\n`);
  });

  it('rejects a directory in use, names the process, and reads it with --live', async () => {
    const rootDir = await dataDirectory();
    const { engine } = fileEngine(rootDir);
    const [topic] = await engine.open();
    const refused = await mmmq(['verify', rootDir]);
    expect(refused).toMatchObject({ code: 2, output: '' });
    expect(refused.notes).toContain(
      `data directory ${rootDir} is in use by a broker (process ${process.pid}) or another offline tool; stop it first`,
    );
    const live = await mmmq(['verify', rootDir, '--live', '--json']);
    expect(live.code).toBe(0);
    expect(live.notes).toMatch(/without the lock.*is not checked/);
    expect(JSON.parse(live.output)).toMatchObject({ live: true, topics: [{ messages: 5 }] });
    // An in-flight append: unindexed entries, a partial record and an empty checkpoint file.
    await appendFile(join(rootDir, mmm(LAST)), 'half an ent');
    await appendFile(join(rootDir, idx(LAST)), Buffer.alloc(3));
    await writeFile(join(rootDir, checkpoint('new')), '');
    expect((await mmmq(['verify', rootDir, '--live'])).code).toBe(0);
    await overwrite(join(rootDir, mmm(LAST)), 10, Buffer.from('#'));
    expect((await mmmq(['verify', rootDir, '--live'])).code).toBe(1);
    expect(topic?.nextOffset).toBe(5);
    await engine.close();
  });

  it('finds no problem while a broker appends and rotates continuously', async () => {
    const rootDir = await dataDirectory();
    const { engine } = fileEngine(rootDir, { segmentMaxBytes: 50 * ENTRY });
    const [topic] = await engine.open();
    if (topic === undefined) throw new Error('no topic');
    const over = new AbortController();
    const appending = (async () => {
      while (!over.signal.aborted) {
        await topic.append(MESSAGES.map((message) => Buffer.from(message)));
        await topic.commit('order-dispatcher', topic.nextOffset);
      }
    })();
    for (let run = 0; run < 20; run += 1) expect(await mmmq(['verify', rootDir, '--live'])).toMatchObject({ code: 0 });
    over.abort();
    await appending;
    await engine.close();
    expect(topic.nextOffset).toBeGreaterThan(5);
  });

  it('rereads a corrupt message with --live, because an append may have been rolled back', async () => {
    const rootDir = await dataDirectory();
    for (const [wrongReads, code] of [
      [1, 0],
      [2, 1],
    ] as const) {
      expect(
        await mmmq(['verify', rootDir, '--live'], new ChangingFileSystem(/0{18}3\.mmm$/, wrongReads)),
      ).toMatchObject({ code });
    }
    // An older segment is immutable, so one bad read after the startup inspection's read is enough.
    expect(await mmmq(['verify', rootDir, '--live'], new ChangingFileSystem(/0{19}\.mmm$/, 2))).toMatchObject({
      code: 1,
    });
  });

  it('exits with 2 on a read error and still reports the other topics', async () => {
    const rootDir = await dataDirectory();
    const { engine } = fileEngine(rootDir);
    await engine.open();
    await (await engine.create('second')).append([Buffer.from('{}')]);
    await engine.close();
    const fileSystem = new FaultyFileSystem();
    fileSystem.fail({ operation: 'read', path: /order\.created\/0{18}3\.mmm$/, errno: 'EIO' });
    const { code, output, notes } = await mmmq(['verify', rootDir], fileSystem);
    expect(code).toBe(2);
    expect(notes).toMatch(/could not read all of topic order\.created: read failed on .*0003\.mmm: EIO/);
    expect(output).toMatch(/second: 1 segment, 1 message/);
    expect(output).not.toMatch(/corrupt|prevents startup/);
  });

  it.each([
    [['verify']],
    [['verify', '/nowhere/at/all']],
    [['verify', import.meta.filename]],
    [['verify', '.', '--loud']],
    [['nonsense']],
  ])('exits with 2 and prints an error for %j', async (words) => {
    const { code, notes, output } = await mmmq(words);
    expect(code).toBe(2);
    expect(notes).not.toBe('');
    expect(output).toBe('');
  });

  it('reports a used directory without topics as clean, and also a copy without hidden files', async () => {
    const rootDir = await newDirectory();
    const { engine } = fileEngine(rootDir);
    await engine.open();
    await engine.close();
    expect(await mmmq(['verify', rootDir])).toEqual({ code: 0, output: `${rootDir}: 0 topics\nClean.\n`, notes: '' });
    const copy = await dataDirectory();
    await rm(join(copy, '.mmmq.lock'));
    expect(await mmmq(['verify', copy])).toMatchObject({ code: 0 });
  });

  it('lists the first thousand corrupt entries and counts the others', async () => {
    const rootDir = await dataDirectory();
    await rm(join(rootDir, mmm(OLDER)));
    await rm(join(rootDir, idx(OLDER)));
    await truncate(join(rootDir, mmm(LAST)), 0);
    await writeFile(join(rootDir, idx(LAST)), Buffer.alloc(8 * 2500, 1));
    const { topic } = await verified(rootDir);
    expect(topic.corruptMessages).toBe(2500);
    expect(topic.corrupt.length).toBe(1000);
    expect((await mmmq(['verify', rootDir])).output).toMatch(/corrupt: 1500 more/);
  });
});

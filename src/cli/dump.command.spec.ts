import { appendFile, rm, truncate, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { describe, expect, it } from '@jest/globals';
import { ChangingFileSystem } from '../../test/support/changing-file-system.js';
import {
  checkpoint,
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

const newDirectory = temporaryDirectories();
const line = (offset: number): string => `{"offset":${offset},"message":${MESSAGES[offset] ?? ''}}\n`;

async function dataDirectory(): Promise<string> {
  const rootDir = await newDirectory();
  await createDataDirectory(rootDir);
  return rootDir;
}

describe('dump', () => {
  it('prints the stored bytes of every message, one per line, and changes nothing', async () => {
    const rootDir = await dataDirectory();
    const before = await snapshot(rootDir);
    expect(await mmmq(['dump', rootDir, TOPIC])).toEqual({
      code: 0,
      output: [0, 1, 2, 3, 4].map(line).join(''),
      notes: '',
    });
    expect(await snapshot(rootDir)).toEqual(before);
  });

  it.each([
    [
      ['--from', '2'],
      [2, 3, 4],
    ],
    [['--to', '0'], [0]],
    [
      ['--from', '1', '--to', '3'],
      [1, 2, 3],
    ],
    [['--from', '4', '--to', '4'], [4]],
    [['--from', '5'], []],
    [['--from', '3', '--to', '2'], []],
  ])('with %j prints offsets %j', async (options, offsets) => {
    expect((await mmmq(['dump', await dataDirectory(), TOPIC, ...options])).output).toBe(offsets.map(line).join(''));
  });

  it('reports progress over the selected segments', async () => {
    const rootDir = await dataDirectory();
    const progress = new RecordingProgress();
    await mmmq(['dump', rootDir, TOPIC], undefined, progress);
    await mmmq(['dump', rootDir, TOPIC, '--from', '3'], undefined, progress);
    expect(progress.parts).toEqual([`${5 * ENTRY} of ${5 * ENTRY} bytes`, `${2 * ENTRY} of ${2 * ENTRY} bytes`]);
  });

  it('prints the reason for a corrupt message, and validates the first against its predecessor', async () => {
    const rootDir = await dataDirectory();
    await overwrite(join(rootDir, mmm(OLDER)), ENTRY + 10, Buffer.from('#'));
    await overwrite(join(rootDir, mmm(LAST)), 0, Buffer.from([0, 0, 0, 99]));
    const bad = '{"offset":1,"corrupt":"checksum mismatch"}\n';
    const { code, output } = await mmmq(['dump', rootDir, TOPIC]);
    expect(code).toBe(1);
    expect(output).toBe([line(0), bad, line(2), '{"offset":3,"corrupt":"invalid length"}\n', line(4)].join(''));
    expect(await mmmq(['dump', rootDir, TOPIC, '--from', '1', '--to', '1'])).toMatchObject({ code: 1, output: bad });
    expect(await mmmq(['dump', rootDir, TOPIC, '--from', '2', '--to', '2'])).toMatchObject({
      code: 0,
      output: line(2),
    });
  });

  it('keeps each message on one line by printing line breaks between tokens as spaces', async () => {
    const rootDir = await newDirectory();
    const { engine } = fileEngine(rootDir);
    await engine.open();
    const payloads = ['{"a":\n[1.0,\r\n2]}', 'no JSON', '{"a":"\\n"}'];
    await (await engine.create(TOPIC)).append(payloads.map((payload) => Buffer.from(payload)));
    await engine.close();
    expect((await mmmq(['dump', rootDir, TOPIC])).output).toBe(
      '{"offset":0,"message":{"a": [1.0,  2]}}\n{"offset":1,"corrupt":"not a JSON ' +
        'object"}\n{"offset":2,"message":{"a":"\\n"}}\n',
    );
  });

  it('prints the readable part of a topic that startup rejects, with a warning', async () => {
    const rootDir = await dataDirectory();
    await truncate(join(rootDir, mmm(LAST)), 2 * ENTRY - 1);
    const torn = await mmmq(['dump', rootDir, TOPIC]);
    expect(torn.code).toBe(1);
    expect(torn.notes).toMatch(/startup would fail .*acknowledged bytes are missing\); printing what can be read/);
    expect(torn.output).toBe([0, 1, 2, 3].map(line).join('') + '{"offset":4,"corrupt":"invalid length"}\n');
    await rm(join(rootDir, mmm(OLDER)));
    const half = await mmmq(['dump', rootDir, TOPIC, '--to', '3']);
    expect(half).toMatchObject({
      code: 1,
      output: line(3),
      notes: expect.stringContaining('offset 0: one of its files is missing'),
    });
  });

  it('prints unindexed messages that a checkpoint has passed, because startup keeps them', async () => {
    const rootDir = await dataDirectory();
    await truncate(join(rootDir, idx(LAST)), 0);
    expect((await mmmq(['dump', rootDir, TOPIC])).output).toBe([0, 1, 2].map(line).join(''));
    await writeFile(join(rootDir, checkpoint('order-dispatcher')), int64(4));
    expect((await mmmq(['dump', rootDir, TOPIC])).output).toBe([0, 1, 2, 3, 4].map(line).join(''));
  });

  it('prints the messages if a checkpoint is unreadable, and warns that some may be missing', async () => {
    const fileSystem = new FaultyFileSystem();
    fileSystem.fail({ operation: 'read', path: /\.checkpoint$/, errno: 'EIO' });
    const { code, output, notes } = await mmmq(['dump', await dataDirectory(), TOPIC], fileSystem);
    expect([code, output]).toEqual([1, [0, 1, 2, 3, 4].map(line).join('')]);
    expect(notes).toMatch(/read failed on .*\.checkpoint: EIO: messages that a dispatcher has passed/);
  });

  it('prints the indexed messages of a running broker with --live, and suggests --live otherwise', async () => {
    const rootDir = await dataDirectory();
    const { engine } = fileEngine(rootDir);
    const [topic] = await engine.open();
    const refused = await mmmq(['dump', rootDir, TOPIC]);
    expect(refused).toMatchObject({ code: 2, output: '' });
    expect(refused.notes).toContain(`"npx mmmq dump ${rootDir} ${TOPIC} --live" reads without the lock`);
    // An in-flight append: an unindexed entry and a partial record.
    await appendFile(join(rootDir, mmm(LAST)), 'half an ent');
    await appendFile(join(rootDir, idx(LAST)), Buffer.alloc(3));
    const before = await snapshot(rootDir);
    expect(await mmmq(['dump', rootDir, TOPIC, '--live', '--from', '1'])).toEqual({
      code: 0,
      output: [1, 2, 3, 4].map(line).join(''),
      notes: expect.stringMatching(/without the lock.*may not be acknowledged yet\.\n$/),
    });
    // A rotation in progress.
    await writeFile(join(rootDir, TOPIC, '0000000000000000005.mmm'), '');
    expect((await mmmq(['dump', rootDir, TOPIC, '--live'])).notes).not.toContain('missing');
    await rm(join(rootDir, TOPIC, '0000000000000000005.mmm'));
    expect(await snapshot(rootDir)).toEqual(before);
    expect(topic?.nextOffset).toBe(5);
    await engine.close();
  });

  it('reports nothing missing if the broker was killed while creating a segment', async () => {
    const rootDir = await dataDirectory();
    await writeFile(join(rootDir, TOPIC, '0000000000000000005.mmm'), '');
    expect(await mmmq(['dump', rootDir, TOPIC])).toMatchObject({
      code: 0,
      output: [0, 1, 2, 3, 4].map(line).join(''),
      notes: '',
    });
  });

  it('rereads a corrupt message with --live, because an append may have been rolled back', async () => {
    const rootDir = await dataDirectory();
    const fileSystem = new ChangingFileSystem(/0{18}3\.mmm$/, 1);
    expect((await mmmq(['dump', rootDir, TOPIC, '--live'], fileSystem)).output).toBe(
      [0, 1, 2, 3, 4].map(line).join(''),
    );
    expect((await mmmq(['dump', rootDir, TOPIC], new ChangingFileSystem(/0{18}3\.mmm$/, 2))).output).toContain(
      'corrupt',
    );
  });

  it('exits with 2 for an unknown topic, an invalid offset or a directory in use', async () => {
    const rootDir = await dataDirectory();
    for (const words of [['../elsewhere'], ['nothing'], [TOPIC, '--from', '-1'], [TOPIC, '--to', '1.5'], []]) {
      expect(await mmmq(['dump', rootDir, ...words])).toMatchObject({
        code: 2,
        output: '',
        notes: expect.stringMatching(/./),
      });
    }
    const { engine } = fileEngine(rootDir);
    await engine.open();
    expect(await mmmq(['dump', rootDir, TOPIC])).toMatchObject({
      code: 2,
      notes: expect.stringContaining('stop it first'),
    });
    await engine.close();
  });
});

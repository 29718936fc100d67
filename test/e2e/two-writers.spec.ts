import { execFileSync, spawnSync } from 'node:child_process';
import { mkdirSync, mkdtempSync, readdirSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { afterAll, describe, expect, it } from '@jest/globals';
import { type NodeProcess, nodeProcesses } from '../support/node-process.js';
import { shops } from '../support/shop.js';

const KINDS = ['jobs', 'topics', 'disk queue', 'spool'];
const REFUSED = /is on a FUSE file system .* does not reach other machines.* use PostgreSQL.* singleProcess/;
const OVERTAKEN = /another process has opened the data directory .* has stopped writing.* use PostgreSQL/;

// Two mounts of one folder behave like two machines: each has its own locks and caches.
const root = mkdtempSync(join(tmpdir(), 'mmmq-test-'));
const [folder, first, second] = ['folder', 'first', 'second'].map((name) => join(root, name));
for (const dir of [folder, first, second]) mkdirSync(dir);
const mounts = [first, second].map((point) => ({
  point,
  ...spawnSync('bindfs', ['--no-allow-other', folder, point], { encoding: 'utf8' }),
}));
const failed = mounts.find(({ status }) => status !== 0);
const problem = process.platform === 'linux' ? failed && (failed.error?.message ?? failed.stderr.trim()) : 'not Linux';
function unmount() {
  for (const { point, status } of mounts) if (status === 0) execFileSync('fusermount', ['-uz', point]);
  rmSync(root, { recursive: true });
}
if (problem === undefined) afterAll(unmount);
else unmount();

const start = nodeProcesses();
const { run, shop } = shops();

let count = 0;
const newName = () => `data-${(count += 1)}`;
const program = (options: object) =>
  start(resolve('test/e2e/two-writers.program.mjs'), { cwd: process.cwd(), arguments: [JSON.stringify(options)] });
const acknowledged = (...writers: NodeProcess[]) =>
  writers.flatMap(({ output }) => output.match(/(?<=stored )<.+>/g) ?? []);

async function contentOf(kind: string, dir: string): Promise<string> {
  if (kind === 'topics') return (await run(['dump', dir, 'order.created'])).output;
  const reader = program({ kind, dir });
  expect([await reader.ended(), reader.errors]).toEqual([{ code: 0, signal: null }, '']);
  return reader.output;
}

/** The newcomer takes the directory, the earlier writer stops, and all that either has acknowledged is there. */
async function expectTakeover(kind: string, earlierMount: string, laterMount: string, pauseMs?: number) {
  const data = newName();
  const earlier = program({ kind, dir: join(earlierMount, data), name: 'a', singleProcess: true, pauseMs });
  await earlier.printed(/stored <a1>/);
  const later = program({ kind, dir: join(laterMount, data), name: 'b', singleProcess: true });
  await Promise.all([earlier.printed(/^rejected/m), later.printed(/stored <b20>/)]);
  // Its shutdown must not touch the files either.
  await earlier.end();
  await later.printed(new RegExp(`stored <b${acknowledged(later).length + 20}>`));
  await later.end();
  expect(earlier.output + earlier.errors).toMatch(OVERTAKEN);
  expect(earlier.output).not.toMatch(/^rejected[^]*^stored/m);
  expect(later.output).not.toMatch(/rejected|not closed/);
  const content = await contentOf(kind, join(folder, data));
  expect(acknowledged(earlier, later).filter((item) => !content.includes(item))).toEqual([]);
}

const onMounts = problem === undefined ? describe : describe.skip;
onMounts(`two FUSE mounts of one folder${problem ? ` (skipped, as bindfs cannot mount: ${problem})` : ''}`, () => {
  it.each(KINDS)('are refused for %s, before anything is stored', async (kind) => {
    const data = newName();
    mkdirSync(join(folder, data));
    const writer = program({ kind, dir: join(first, data), name: 'a' });
    expect((await writer.ended()).code).toBe(1);
    expect(writer.output + writer.errors).toMatch(REFUSED);
    expect(readdirSync(join(folder, data))).toEqual([]);
  });

  it.each(KINDS)('lose no acknowledged write of %s if singleProcess was wrong', (kind) =>
    expectTakeover(kind, first, second),
  );

  it('stop a writer on the folder itself', () => expectTakeover('jobs', folder, first));

  it('give way to a writer on the folder itself', () => expectTakeover('disk queue', first, folder));

  it('stop a writer that was idle during the takeover', () => expectTakeover('topics', first, second, 6_000));

  it('let the processes of one mount share jobs, and open them again after a kill', async () => {
    const options = { kind: 'jobs', dir: join(first, newName()), singleProcess: true };
    const owner = program({ ...options, name: 'a' });
    await owner.printed(/stored <a1>/);
    const client = program({ ...options, name: 'b' });
    await client.printed(/stored <b20>/);
    await owner.end('SIGKILL');
    await client.printed(new RegExp(`stored <b${acknowledged(client).length + 20}>`));
    await client.end();
    expect(owner.output + owner.errors + client.output).not.toMatch(/rejected|thread/);
  });

  it('are refused by the commands that write, unless they get --single-process', async () => {
    const data = newName();
    const dir = join(first, data);
    await (await shop({ kind: 'LocalModule', dir: join(folder, data) })).end();
    const writers = [
      ['repair', dir, '--write'],
      ['erase', dir],
      ['migrate', dir, '--undo'],
      ['queues', 'pause', 'mail', '--dir', dir],
    ];
    for (const words of writers) {
      expect([words, await run(words)]).toMatchObject([words, { errors: expect.stringMatching(REFUSED) }]);
      expect([words, await run([...words, '--single-process'])]).toMatchObject([words, { code: 0 }]);
    }
  });

  it('are read by commands without stopping the writer', async () => {
    const data = newName();
    const writer = program({ kind: 'topics', dir: join(first, data), name: 'a', singleProcess: true });
    await writer.printed(/stored <a1>/);
    expect((await run(['dump', join(second, data), 'order.created', '--to', '0'])).output).toContain('<a1>');
    // These take longer than a check of the lock is valid.
    await writer.printed(new RegExp(`stored <a${acknowledged(writer).length + 250}>`));
  });

  it.each([
    [[], {}, false],
    [['--single-process'], {}, true],
    [[], { MMMQ_BROKER_STORAGE_SINGLE_PROCESS: 'true' }, true],
  ])('let the standalone broker with %j and %j start: %s', async (flags, env, isStarted) => {
    const words = ['start', '--port', '0', '--data-dir', join(first, newName()), ...flags];
    const broker = start(resolve('dist/cli/main.js'), { cwd: root, arguments: words, env });
    if (isStarted) await broker.printed(/mmmq is ready/);
    else await broker.ended();
    expect(REFUSED.test(broker.output + broker.errors)).toBe(!isStarted);
  });
});

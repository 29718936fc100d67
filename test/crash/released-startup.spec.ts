import { existsSync } from 'node:fs';
import { appendFile, cp, lstat, truncate } from 'node:fs/promises';
import { join, resolve } from 'node:path';
import { beforeAll, describe, expect, it } from '@jest/globals';
import { releasedSource } from '../queues/support/released-source.js';
import { fileEngine } from '../support/file-engine.js';
import { type NodeProcess, nodeProcesses } from '../support/node-process.js';
import { temporaryDirectories } from '../support/temporary-directory.js';

/* Today's MmmqModule is killed with unsynced indexes, and a real process of each version starts first. */

const PROGRAM = join(import.meta.dirname, 'released-startup.program.mjs');
const LOGS = ['order', '@queues'];
const MARKER = 'checkpoints/mmmq.open-index.checkpoint';
const SEGMENT = '0000000000000000000';
const COUNT = 50;
const ALL = Array.from({ length: COUNT }, (_, number) => number);
/** The positions of a log's first 16 appends. */
const SYNCED_INDEX_BYTES = 16 * 8;
const LIMIT_MS = 180_000;
const TODAY = resolve('dist');

const run = nodeProcesses();
const newDirectory = temporaryDirectories();
let killed: string;

function start(root: string, dir: string, count?: number): NodeProcess {
  return run(PROGRAM, { cwd: dir, arguments: [JSON.stringify({ root, dir, count })] });
}

beforeAll(async () => {
  killed = await newDirectory();
  const writer = start(TODAY, killed, COUNT);
  await writer.printed(/acknowledged/);
  await writer.end('SIGKILL');
}, LIMIT_MS);

async function afterKill(): Promise<string> {
  expect(LOGS.filter((log) => existsSync(join(killed, log, MARKER)))).toEqual(LOGS);
  const dir = join(await newDirectory(), 'data');
  await cp(killed, dir, { recursive: true, filter: async (path) => !(await lstat(path)).isSocket() });
  return dir;
}

async function afterPowerFailure(): Promise<string> {
  const dir = await afterKill();
  for (const log of LOGS) await truncate(join(dir, log, `${SEGMENT}.idx`), SYNCED_INDEX_BYTES);
  return dir;
}

async function afterTornAppend(): Promise<string> {
  const dir = await afterPowerFailure();
  for (const log of LOGS) await appendFile(join(dir, log, `${SEGMENT}.mmm`), '\0\0\0\x7ftorn append');
  return dir;
}

async function expectAllIn(root: string, dir: string): Promise<void> {
  const reader = start(root, dir);
  const [, found] = await reader.printed(/found (.*)\n/);
  await reader.end('SIGKILL');
  expect(JSON.parse(found)).toEqual({ events: ALL, jobs: ALL });

  // The reader has added one event. A marker that stayed would hold back retention.
  const { engine } = fileEngine(dir);
  expect((await engine.open()).map(({ nextOffset }) => nextOffset)).toEqual([COUNT + 1]);
  await engine.close();
  expect(LOGS.filter((log) => existsSync(join(dir, log, MARKER)))).toEqual([]);
}

describe.each([
  ['0.3.0', '86050e8a'],
  ['0.4.0', 'c11eca9b'],
  ['0.5.0', '0ac95589'],
])('version %s', (_, commit) => {
  it.each([
    ['a kill', afterKill],
    ['a power failure', afterPowerFailure],
  ])(
    'finds every acknowledged event and job after %s',
    async (_crash, directory) => {
      await expectAllIn((await releasedSource(commit)).root, await directory());
    },
    LIMIT_MS,
  );

  it(
    'refuses a torn append, and finds everything after its own repair',
    async () => {
      const [{ root, cli }, dir] = [await releasedSource(commit), await afterTornAppend()];
      const refused = start(root, dir);
      expect((await refused.ended()).code).toBe(1);
      expect(refused.errors).toContain('a checkpoint is past the last position');
      expect((await run(cli, { cwd: dir, arguments: ['repair', dir, '--write'] }).ended()).code).toBe(0);
      await expectAllIn(root, dir);
    },
    LIMIT_MS,
  );
});

it(
  "today's version finds everything after a torn append, without the option",
  async () => {
    await expectAllIn(TODAY, await afterTornAppend());
  },
  LIMIT_MS,
);

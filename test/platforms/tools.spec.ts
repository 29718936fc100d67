import { lstat, readdir, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { beforeAll, beforeEach, describe, expect, it } from '@jest/globals';
import { link, REPOSITORY } from '../package/installed-package.js';
import { type NodeProcess, nodeProcesses } from '../support/node-process.js';
import { applications } from './support/applications.js';
import { findProgram, run } from './support/programs.js';

const TIMEOUT_MS = 300_000;

/** Adds a job, which the worker of any process may run. It keeps the directory until it is killed. */
const PROGRAM = `
  import { setTimeout } from 'node:timers/promises';
  import { Queue, Worker } from 'bullmq';
  import { mmmqConnection } from 'mmmq/bullmq';
  const connection = mmmqConnection({ dir: process.argv[2] });
  new Worker('mail', async () => undefined, { connection });
  const job = await new Queue('mail', { connection }).add('welcome', {});
  while (!(await job.isCompleted())) await setTimeout(10);
  console.log('completed');
`;

const FILES = {
  'package.json': '{ "name": "shop", "version": "1.0.0", "type": "module" }\n',
  '.gitignore': 'node_modules\ndist\n',
  'tsconfig.json': '{ "compilerOptions": { "module": "nodenext", "rootDir": "src", "outDir": "dist" } }\n',
  'nest-cli.json': '{}\n',
  'eslint.config.js': 'export default [{}];\n',
  'src/main.ts': 'console.log("started one");\n',
  'sum.test.cjs': 'it("adds", () => expect(1 + 1).toBe(2));\n',
};

const application = applications();
const start = nodeProcesses();
let cwd: string;
let program: string;
let eslintAndNodemon: string;

const bin = (path: string) => join(REPOSITORY, 'node_modules', path);

async function useDirectory(name: string): Promise<NodeProcess> {
  const owner = start(program, { cwd, arguments: [name] });
  await owner.printed(/completed/);
  return owner;
}

beforeAll(async () => {
  program = join(await application.linked({ 'jobs.js': PROGRAM }), 'jobs.js');
  eslintAndNodemon = await application.empty();
  await run(['npm', 'install', '--prefer-offline', '--ignore-scripts', 'eslint@9', 'nodemon@3'], {
    cwd: eslintAndNodemon,
  });
}, TIMEOUT_MS);

beforeEach(async () => {
  cwd = await application.empty(FILES);
  for (const name of ['typescript', '@types/node']) await link(cwd, name);
});

describe('a data directory that is in use inside a project', () => {
  beforeEach(async () => {
    await useDirectory('data');
    const [socket] = await readdir(join(cwd, 'data/.mmmq.sockets'));
    if (!(await lstat(join(cwd, 'data/.mmmq.sockets', socket))).isSocket()) throw new Error('it has no socket');
  }, TIMEOUT_MS);

  it('is neither added nor cleaned by git', async () => {
    for (const words of ['init', 'add -A', 'clean -fd']) await run(['git', ...words.split(' ')], { cwd });
    expect((await run(['git', 'ls-files'], { cwd })).stdout.trim().split('\n')).toEqual(Object.keys(FILES).toSorted());
    expect(await readdir(join(cwd, 'data'))).toContain('@queues');
  });

  it('is not published by npm', async () => {
    const [{ files }] = JSON.parse((await run(['npm', 'pack', '--dry-run', '--json'], { cwd })).stdout);
    const paths = files.map(({ path }) => path);
    expect([paths.includes('src/main.ts'), paths.filter((path) => path.startsWith('data'))]).toEqual([true, []]);
  });

  it.each([
    ['tsc', () => [bin('typescript/bin/tsc'), '--noEmit']],
    ['Jest', () => [bin('jest/bin/jest.js')]],
    ['Prettier', () => [bin('prettier/bin/prettier.cjs'), '--write', '.']],
    ['ESLint', () => [join(eslintAndNodemon, 'node_modules/eslint/bin/eslint.js'), '.']],
  ])(
    'goes unnoticed by %s',
    async (_tool, words) => {
      const { stdout, stderr } = await run([process.execPath, ...words()], { cwd });
      expect(stdout + stderr).not.toMatch(/\bdata\b|mmmq\./);
    },
    TIMEOUT_MS,
  );

  it.each([
    ['cp -r', 'cp -r data copy'],
    ['tar, as for the context of a container build', 'mkdir copy && tar -cf - -C data . | tar -xf - -C copy'],
  ])(
    'is copied by %s, and the copy opens on its own',
    async (_tool, script) => {
      await run([findProgram('sh', 'a POSIX shell'), '-c', script], { cwd });
      expect((await useDirectory('copy')).errors).toBe('');
      expect(await readdir(join(cwd, 'copy/.mmmq.sockets'))).toHaveLength(1);
    },
    TIMEOUT_MS,
  );
});

it.each([
  ['nest start --watch', () => [bin('@nestjs/cli/bin/nest.js'), 'start', '--watch', '--preserveWatchOutput'], 'ts'],
  [
    'nodemon',
    () => [join(eslintAndNodemon, 'node_modules/nodemon/bin/nodemon.js'), '--no-update-notifier', 'src/main.js'],
    'js',
  ],
])(
  '%s restarts for a source file, but not for a data directory',
  async (_watcher, command, extension) => {
    const main = join(cwd, `src/main.${extension}`);
    await writeFile(main, 'console.log("started one");');
    const [script, ...words] = command();
    const watcher = start(script, { cwd, arguments: words });
    await watcher.printed(/started one/);
    // The directory is created, shared, and opened again after a crash.
    const [first, second] = [await useDirectory('data'), await useDirectory('data')];
    await Promise.all([first.end('SIGKILL'), second.end('SIGKILL')]);
    await useDirectory('data');
    await writeFile(main, 'console.log("started two");');
    await watcher.printed(/started two/);
    expect(watcher.output.match(/started one/g)).toHaveLength(1);
  },
  TIMEOUT_MS,
);

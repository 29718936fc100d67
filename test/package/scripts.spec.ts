import { spawn, spawnSync } from 'node:child_process';
import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import { cp, mkdir, rm, utimes, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { describe, expect, it } from '@jest/globals';
import { beginBuild } from '../../scripts/build-digest.mjs';
import { temporaryDirectories } from '../support/temporary-directory.js';
import { REPOSITORY } from './installed-package.js';

const read = (file: string) => readFileSync(join(REPOSITORY, file), 'utf8');
const MANIFEST = JSON.parse(read('package.json'));
const newDirectory = temporaryDirectories();

async function cloneWith(files: Record<string, string>): Promise<string> {
  const dir = await newDirectory();
  for (const path of ['scripts', 'package.json', '.npmrc'])
    await cp(join(REPOSITORY, path), join(dir, path), { recursive: true });
  for (const [path, text] of Object.entries(files)) {
    await mkdir(join(dir, path, '..'), { recursive: true });
    await writeFile(join(dir, path), text);
  }
  return dir;
}

const npmRun = (cwd: string, ...words: string[]) =>
  spawnSync('npm', ['run', '-s', ...words], { cwd, encoding: 'utf8' });

it('the npm scripts use only what cmd.exe understands too', () => {
  const commands = Object.values<string>(MANIFEST.scripts).flatMap((script) => script.split(' && '));
  const portable = /^(node|npm|nest|tsc|prettier|oxlint|depcruise|stryker)( [\w./:-]+)*$/;
  expect(commands.filter((command) => !portable.test(command))).toEqual([]);
});

describe('a script that builds and runs a program', () => {
  const withProgram = (program: string, compiler = '') =>
    cloneWith({ 'node_modules/typescript/bin/tsc': compiler, 'test/crash/dist/test/crash/main.js': program });

  it("passes its arguments, and exits with the program's code or that of a failed build", async () => {
    const program = 'console.log(JSON.stringify(process.argv.slice(2))); process.exitCode = 3;';
    const ran = npmRun(await withProgram(program), 'crash', '--', 'a b', '--jobs');
    expect(ran).toMatchObject({ status: 3, stdout: '["a b","--jobs"]\n' });
    expect(npmRun(await withProgram(program, 'process.exit(4)'), 'crash')).toMatchObject({ status: 4, stdout: '' });
  });

  it('compiles again only after a failure or a change', async () => {
    const dir = await withProgram('', "process.exit(Number(require('node:fs').existsSync('fail')))");
    await writeFile(join(dir, 'node_modules/typescript/package.json'), '{}');
    const compiles = () => npmRun(dir, 'crash').stderr.includes('building test/crash');
    await writeFile(join(dir, 'fail'), '');
    expect(compiles()).toBe(true);
    await rm(join(dir, 'fail'));
    expect([compiles(), compiles()]).toEqual([true, false]);
    await writeFile(join(dir, 'test/crash/main.ts'), '');
    expect(compiles()).toBe(true);
  });

  it.each([
    ['Ctrl-C', 'SIGINT', -1],
    ['SIGTERM to npm alone', 'SIGTERM', 1],
  ])('lets the program clean up after %s', async (_, signal, group) => {
    const cwd = await withProgram(`const timer = setTimeout(() => console.log('abandoned'), 60_000);
      process.on('${signal}', () => clearTimeout(timer));
      process.on('exit', () => console.log('cleaned up'));
      console.log('ready');`);
    const npm = spawn('npm', ['run', '-s', 'crash'], { cwd, detached: true, stdio: ['ignore', 'pipe', 'ignore'] });
    await once(npm.stdout, 'readable');
    process.kill(group * npm.pid, signal);
    expect((await npm.stdout.toArray()).join('')).toBe('ready\ncleaned up\n');
  });
});

describe('a finished build', () => {
  const begin = (dir: string) => beginBuild(dir, ['src'], 'dist');

  async function builtClone(): Promise<string> {
    const dir = await cloneWith({ 'src/index.ts': 'source', 'dist/index.js': 'bundle' });
    begin(dir)();
    return dir;
  }

  it('stays current if only times, specs or docs change', async () => {
    const dir = await builtClone();
    await utimes(join(dir, 'dist/index.js'), 0, 0);
    for (const file of ['src/index.spec.ts', 'README.md']) await writeFile(join(dir, file), 'other');
    expect(begin(dir)).toBeUndefined();
  });

  it.each(['src/index.ts', 'src/new.ts', 'scripts/bundle.mjs', 'package-lock.json', 'dist/index.js', 'dist/new.js'])(
    'is out of date after a change to %s',
    async (file) => {
      const dir = await builtClone();
      await writeFile(join(dir, file), 'edited');
      expect(begin(dir)).toBeDefined();
    },
  );

  it('is out of date after a later build was interrupted', async () => {
    const dir = await builtClone();
    await writeFile(join(dir, 'src/index.ts'), 'edited');
    begin(dir);
    await writeFile(join(dir, 'src/index.ts'), 'source');
    expect(begin(dir)).toBeDefined();
  });

  it('is out of date if a source changed while it ran', async () => {
    const dir = await cloneWith({ 'src/index.ts': 'source', 'dist/index.js': 'bundle' });
    const finish = begin(dir);
    await writeFile(join(dir, 'src/index.ts'), 'edited');
    finish();
    expect(begin(dir)).toBeDefined();
  });
});

describe('the supply chain', () => {
  it('has an SBOM with every dependency and required peer, and no development tool', () => {
    const names = JSON.parse(npmRun(REPOSITORY, 'sbom').stdout).components.map(({ name }) => name);
    expect(names).toEqual(expect.arrayContaining([...Object.keys(MANIFEST.dependencies), 'axios', 'express']));
    expect(names).not.toContain('jest');
  });

  it.each([
    ['(GPL-3.0-only OR MIT)', 0],
    ['GPL-3.0-only', 1],
    ['(MIT AND GPL-3.0-only)', 1],
    [undefined, 1],
  ])('with the license %s makes the check exit with %i', async (license, status) => {
    const lock = JSON.parse(read('package-lock.json'));
    lock.packages['node_modules/croner'].license = license;
    const checked = npmRun(await cloneWith({ 'package-lock.json': JSON.stringify(lock) }), 'check:licenses');
    expect([checked.status, checked.stderr.includes('croner@')]).toEqual([status, status === 1]);
  });
});

import { spawnSync } from 'node:child_process';
import { existsSync } from 'node:fs';
import { cp, mkdir, readFile, rm, writeFile } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { beforeEach, describe, expect, it } from '@jest/globals';
import { temporaryDirectories } from '../support/temporary-directory.js';
import { REPOSITORY } from './installed-package.js';

/** Stands in for the compiler, and records each build outside the clone. */
const NEST = `
  const fs = require('node:fs');
  fs.mkdirSync('dist', { recursive: true });
  fs.writeFileSync('dist/index.js', '');
  fs.appendFileSync(process.env.BUILD_LOG, 'x');
  console.log('compiler output');
  process.exitCode = Number(process.env.BUILD_STATUS ?? 0);
`;

const newDirectory = temporaryDirectories();

/** Runs the real npm, offline, on a small repository with this package's `prepare` step and no registry packages. */
describe('the prepare step', () => {
  let home: string;
  let clone: string;

  function run(cwd: string, [command, ...words]: string[], env: Record<string, string> = {}) {
    const npm = { npm_config_offline: 'true', npm_config_audit: 'false', npm_config_update_notifier: 'false' };
    const base = { PATH: process.env['PATH'], HOME: home, BUILD_LOG: join(home, 'builds') };
    return spawnSync(command, words, { cwd, encoding: 'utf8', env: { ...base, ...npm, ...env } });
  }

  function succeed(cwd: string, ...words: string[]): string {
    const { status, stdout, stderr } = run(cwd, words);
    if (status !== 0) throw new Error(`${words.join(' ')} failed: ${stderr}`);
    return stdout;
  }

  const builds = async (): Promise<number> => (await readFile(join(home, 'builds'), 'utf8')).length;

  beforeEach(async () => {
    home = await newDirectory();
    clone = join(home, 'clone');
    const { scripts, files } = JSON.parse(await readFile(join(REPOSITORY, 'package.json'), 'utf8'));
    const devDependencies = { '@nestjs/cli': 'file:compiler' };
    const manifest = { name: 'mmmq', version: '0.0.0', files, scripts: { prepare: scripts.prepare }, devDependencies };
    for (const [path, text] of Object.entries({
      builds: '',
      'app/package.json': '{}',
      'clone/package.json': JSON.stringify(manifest),
      'clone/src/index.ts': '',
      'clone/compiler/package.json': '{"name":"@nestjs/cli","version":"0.0.0"}',
      'clone/compiler/bin/nest.js': NEST,
    })) {
      await mkdir(dirname(join(home, path)), { recursive: true });
      await writeFile(join(home, path), text);
    }
    for (const path of ['scripts', '.gitignore', '.npmrc'])
      await cp(join(REPOSITORY, path), join(clone, path), { recursive: true });
    await writeFile(join(clone, 'scripts/build.mjs'), `import '@nestjs/cli/bin/nest.js';`);
    succeed(clone, 'npm', 'install', '--ignore-scripts');
  });

  it('builds once for an application that installs from git, with "npm install" or "npm ci"', async () => {
    succeed(clone, 'git', 'init');
    succeed(clone, 'git', 'add', '.');
    succeed(clone, 'git', '-c', 'user.name=test', '-c', 'user.email=test@example.com', 'commit', '-m', 'test');
    const app = join(home, 'app');
    const built = join(app, 'node_modules/mmmq/dist/index.js');
    // `script` gives npm a terminal, and prints what appears on it.
    const terminal = succeed(app, 'script', '-qec', `npm install git+file://${clone}`, '/dev/null');
    expect(terminal.match(/mmmq: building from source/g)).toHaveLength(1);
    expect([existsSync(built), await builds()]).toEqual([true, 1]);
    succeed(app, 'npm', 'ci', '--cache', join(home, 'empty-cache'));
    expect([existsSync(built), await builds()]).toEqual([true, 2]);
  });

  it('builds in a clone for "npm pack", but not for "npm ci", --omit=dev or --ignore-scripts', async () => {
    succeed(clone, 'npm', 'install', '--omit=dev');
    succeed(clone, 'npm', 'ci');
    succeed(clone, 'npm', 'pack', '--ignore-scripts');
    // npm 10 runs the step in spite of the flag.
    run(clone, ['node', 'scripts/prepare.mjs'], { npm_command: 'pack', npm_config_ignore_scripts: 'true' });
    expect(await builds()).toBe(0);
    const [{ files }] = JSON.parse(succeed(clone, 'npm', 'pack', '--json'));
    expect(files.map(({ path }: { path: string }) => path)).toContain('dist/index.js');
    expect(await builds()).toBe(1);
  });

  it('does not list the files for "npm pack"', () => {
    const { stdout, stderr } = run(clone, ['npm', 'pack']);
    expect(stdout).toMatch(/mmmq-0\.0\.0\.tgz\n$/);
    expect(stdout + stderr).not.toContain('dist/index.js');
  });

  it('fails if the build fails or its tools are missing', async () => {
    expect(run(clone, ['npm', 'pack'], { BUILD_STATUS: '1' }).status).toBe(1);
    await rm(join(clone, 'node_modules'), { recursive: true });
    expect(run(clone, ['npm', 'pack'])).toMatchObject({ status: 1, stderr: expect.stringContaining('run "npm ci"') });
  });
});

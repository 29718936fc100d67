import { mkdir, readFile, symlink, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { describe, expect, it } from '@jest/globals';
import { transformSync } from '@swc/core';
import { firstExample } from '../package/guide-examples.js';
import { REPOSITORY } from '../package/installed-package.js';
import { nodeProcesses } from '../support/node-process.js';
import { temporaryDirectories } from '../support/temporary-directory.js';

/** What the example loads beyond an empty Nest application. Before you add one, see "Loading" in ARCHITECTURE.md. */
const PACKAGES = [
  '@nestjs/event-emitter',
  'eventemitter2',
  '@node-rs/crc32',
  // An SDK may register after startup, so the API is loaded if it is installed.
  '@opentelemetry/api',
  'content-type',
  'uuidv7',
  // The directory lock, and the loader of its addon.
  'fs-native-extensions',
  'bare-addon-resolve',
  'bare-module-resolve',
  'bare-semver',
  'require-addon',
  'which-runtime',
];

/** Folders of this package that the example does not use. */
const UNUSED_FOLDERS = [
  'broker/migration',
  'broker/operations',
  'broker/settings/standalone',
  'bullmq',
  'claim-check',
  'engines/kafka',
  'engines/postgres',
  'inbox',
  'kafka',
  'outbox',
  'producer/spool',
  'queues',
];

const EMPTY_APPLICATION = `
  import { Module } from '@nestjs/common';
  import { NestFactory } from '@nestjs/core';
  @Module({})
  class AppModule {}
  await NestFactory.createApplicationContext(AppModule);
  console.log('started');`;

/**
 * The debugger reports every script, whether it is imported or required. It must listen from the start, because garbage
 * collection removes a script that has run.
 */
const LIST_SCRIPTS = `
  import { writeFileSync } from 'node:fs';
  import { Session } from 'node:inspector';
  const [session, urls] = [new Session(), []];
  session.connect();
  session.on('Debugger.scriptParsed', ({ params }) => urls.push(params.url));
  session.post('Debugger.enable');
  process.on('SIGUSR2', () => {
    writeFileSync('scripts.json', JSON.stringify(urls));
    process.exit();
  });
  process.on('beforeExit', () => setInterval(() => undefined, 60_000));`;

const newDirectory = temporaryDirectories();
const start = nodeProcesses();

/** Runs an application on the built package until it prints the pattern. Returns the URLs of its scripts. */
async function scriptsOf(source: string, output: RegExp): Promise<string[]> {
  const cwd = await newDirectory();
  await mkdir(join(cwd, 'node_modules'));
  await symlink(REPOSITORY, join(cwd, 'node_modules/mmmq'));
  await symlink(join(REPOSITORY, 'node_modules/@nestjs'), join(cwd, 'node_modules/@nestjs'));
  const { code } = transformSync(source, {
    swcrc: false,
    jsc: { target: 'es2023', parser: { syntax: 'typescript', decorators: true } },
  });
  await writeFile(join(cwd, 'main.mjs'), code);
  await writeFile(join(cwd, 'list.mjs'), LIST_SCRIPTS);
  const program = start(join(cwd, 'main.mjs'), { cwd, nodeArguments: ['--import', './list.mjs'] });
  await program.printed(output);
  expect(await program.end('SIGUSR2')).toEqual({ code: 0, signal: null });
  return JSON.parse(await readFile(join(cwd, 'scripts.json'), 'utf8')) as string[];
}

function packagesOf(urls: readonly string[]): string[] {
  return [...new Set(urls.flatMap((url) => /.*\/node_modules\/((?:@[^/]+\/)?[^/]+)/.exec(url)?.[1] ?? []))];
}

describe("the README's example", () => {
  it('starts, and delivers a message, with only the packages and folders that it needs', async () => {
    const ofNest = packagesOf(await scriptsOf(EMPTY_APPLICATION, /started/));
    const scripts = await scriptsOf(await firstExample('README.md', 'ts'), /mailing order 7/);

    const added = packagesOf(scripts).filter((name) => !ofNest.includes(name));
    expect(added.toSorted()).toEqual(PACKAGES.toSorted());
    const isLoaded = (folder: string): boolean => scripts.some((url) => url.includes(`/dist/${folder}/`));
    expect(['local', ...UNUSED_FOLDERS].filter(isLoaded)).toEqual(['local']);
  });
});

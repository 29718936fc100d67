import { existsSync } from 'node:fs';
import { mkdir, readFile, symlink, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { describe, expect, it } from '@jest/globals';
import { transformSync } from '@swc/core';
import { firstExample } from '../package/guide-examples.js';
import { link, REPOSITORY } from '../package/installed-package.js';
import { builtFiles, DIST, modulesIn } from '../support/built-package.js';
import { type NodeProcessOptions, nodeProcesses } from '../support/node-process.js';
import { temporaryDirectories } from '../support/temporary-directory.js';

/**
 * What the example loads beyond an empty Nest application. Before you add one, see
 * docs/internals/code-rules.md#loading.
 */
const PACKAGES = [
  '@nestjs/event-emitter',
  'eventemitter2',
  '@node-rs/crc32',
  // An SDK may register after startup, so the API is loaded if it is installed.
  '@opentelemetry/api',
  'uuidv7',
  // The directory lock, and the loader of its addon.
  'fs-native-extensions',
  'bare-addon-resolve',
  'bare-host-parser',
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
  'jobs/bullmq',
  'integrations/claim-check',
  'application/durable/payload',
  'engines/kafka',
  'engines/postgres',
  'integrations/inbox',
  'kafka',
  'integrations/outbox',
  'clients/producer/spool',
  'jobs/queues',
];

const EMPTY_APPLICATION = `
  import { Module } from '@nestjs/common';
  import { NestFactory } from '@nestjs/core';
  @Module({})
  class AppModule {}
  await NestFactory.createApplicationContext(AppModule);
  console.log('started');`;

const LISTENERS_GUIDE = 'docs/events/one-application.md';

/** The guide's example, with the module that `MmmqModule` is built on. */
function onLocalModule(example: string): string {
  const imports = `import { MessageListener } from 'mmmq/consumer';
    import { LocalModule } from 'mmmq/local';
    import { Producer } from 'mmmq/producer';`;
  return example
    .replace(/^import .* from 'mmmq';$/m, imports)
    .replace(/MmmqModule.forRoot\(.*?\)/, 'LocalModule.forRoot()');
}

const JOB_ON_DIRECTORY = `
  import { Queue, Worker } from 'bullmq';
  import { mmmqConnection } from 'mmmq/bullmq';
  const connection = mmmqConnection({ dir: 'data' });
  new Worker('mail', async () => undefined, { connection }).on('completed', () => console.log('completed'));
  await new Queue('mail', { connection }).add('welcome', {});`;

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
  for (const name of ['@nestjs', 'bullmq']) await link(cwd, name);
  const { code } = transformSync(source, {
    swcrc: false,
    jsc: {
      target: 'es2023',
      parser: { syntax: 'typescript', decorators: true },
      transform: { decoratorMetadata: true },
    },
  });
  await writeFile(join(cwd, 'main.mjs'), code);
  return scriptsOfProgram(join(cwd, 'main.mjs'), { cwd }, output);
}

async function scriptsOfProgram(main: string, options: NodeProcessOptions, output: RegExp): Promise<string[]> {
  const { cwd } = options;
  await writeFile(join(cwd, 'list.mjs'), LIST_SCRIPTS);
  const program = start(main, { ...options, nodeArguments: ['--import', './list.mjs'] });
  await program.printed(output);
  expect(await program.end('SIGUSR2')).toEqual({ code: 0, signal: null });
  return JSON.parse(await readFile(join(cwd, 'scripts.json'), 'utf8')) as string[];
}

function packagesOf(urls: readonly string[]): string[] {
  return [...new Set(urls.flatMap((url) => /.*\/node_modules\/((?:@[^/]+\/)?[^/]+)/.exec(url)?.[1] ?? []))];
}

function ownFilesOf(urls: readonly string[]): string[] {
  const paths = urls.map((url) => (url.startsWith('file:') ? fileURLToPath(url) : url));
  return [...new Set(paths.filter((path) => path.startsWith(`${DIST}/`)))];
}

/** Those of the folders that have code in the files. */
function foldersIn(files: readonly string[], folders: readonly string[]): string[] {
  const modules = files.flatMap(modulesIn);
  return folders.filter((folder) => modules.some((path) => path.startsWith(`${folder}/`)));
}

interface Load {
  /** Each file costs time and memory at every start. See docs/internals/code-rules.md#loading before raising this. */
  readonly maxFiles: number;
  readonly used: readonly string[];
  readonly unused: readonly string[];
}

function expectLoad(urls: readonly string[], { maxFiles, used, unused }: Load): void {
  // A folder that has moved, or that the build does not mark, would always look unused.
  expect(unused.filter((folder) => !existsSync(join(REPOSITORY, 'src', folder)))).toEqual([]);
  expect(foldersIn(builtFiles(), unused)).toEqual(unused);

  const files = ownFilesOf(urls);
  expect(foldersIn(files, [...used, ...unused])).toEqual(used);
  expect(files.length).toBeLessThanOrEqual(maxFiles);
}

describe('a start of the built package', () => {
  it('loads only the packages, folders and files that LocalModule needs to deliver a message', async () => {
    const ofNest = packagesOf(await scriptsOf(EMPTY_APPLICATION, /started/));
    const scripts = await scriptsOf(onLocalModule(await firstExample(LISTENERS_GUIDE, 'ts')), /mailing order 7/);

    const added = packagesOf(scripts).filter((name) => !ofNest.includes(name));
    expect(added.toSorted()).toEqual(PACKAGES.toSorted());
    expectLoad(scripts, { maxFiles: 47, used: ['application/local', 'engines/file'], unused: UNUSED_FOLDERS });
  });

  it.each([
    { page: LISTENERS_GUIDE, maxFiles: 50, alsoUsed: [], packages: [] },
    // Payloads follow class-transformer's decorators, if the application has installed it.
    {
      page: 'README.md#install',
      maxFiles: 52,
      alsoUsed: ['application/durable/payload'],
      packages: ['class-transformer'],
    },
  ])(
    'loads no further package, and neither jobs nor the admin API, for $page',
    async ({ page, maxFiles, alsoUsed, packages }) => {
      const ofNest = packagesOf(await scriptsOf(EMPTY_APPLICATION, /started/));
      const scripts = await scriptsOf(await firstExample(page, 'ts'), /mailing order 7/);

      const added = packagesOf(scripts).filter((name) => !ofNest.includes(name));
      expect(added.toSorted()).toEqual([...PACKAGES, ...packages].toSorted());
      // The root entry point exports the class OperationsModule.
      const unused = UNUSED_FOLDERS.filter((folder) => !alsoUsed.includes(folder)).map((folder) =>
        folder === 'broker/operations' ? `${folder}/admin` : folder,
      );
      expectLoad(scripts, {
        maxFiles,
        used: ['application/module', 'application/local', 'engines/file', ...alsoUsed],
        unused,
      });
    },
  );

  it('loads neither Nest nor the broker to run a job on a directory', async () => {
    const scripts = await scriptsOf(JOB_ON_DIRECTORY, /completed/);

    expect(packagesOf(scripts).filter((name) => name.startsWith('@nestjs/'))).toEqual([]);
    expectLoad(scripts, {
      maxFiles: 28,
      used: ['jobs/bullmq', 'jobs/queues', 'engines/file'],
      unused: [
        'broker',
        'jobs/bullmq/import',
        'clients/consumer',
        'engines/kafka',
        'engines/postgres',
        'kafka',
        'clients/producer',
      ],
    });
  });

  it('loads no other engine and no other command for the standalone broker', async () => {
    const options = { cwd: await newDirectory(), arguments: ['start', '--port', '0'] };
    const scripts = await scriptsOfProgram(join(DIST, 'cli/main.js'), options, /mmmq is ready/);

    expectLoad(scripts, {
      maxFiles: 52,
      used: ['server', 'broker/operations', 'engines/file'],
      unused: [
        'broker/migration',
        'jobs/bullmq',
        'cli/admin',
        'engines/kafka',
        'engines/memory',
        'engines/postgres',
        'integrations/inbox',
        'kafka',
        'integrations/outbox',
        'jobs/queues',
      ],
    });
  });
});

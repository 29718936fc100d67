import { execFile } from 'node:child_process';
import { mkdir, readdir, readFile, symlink, writeFile } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { promisify } from 'node:util';
import { describe, expect, it } from '@jest/globals';
import { nodeProcesses } from '../support/node-process.js';
import { temporaryDirectories } from '../support/temporary-directory.js';
import { compile, install, link, pack, REPOSITORY } from './installed-package.js';

type Files = Record<string, string>;

const NEST = join(REPOSITORY, 'node_modules/@nestjs/cli/bin/nest.js');
const CALL = `MmmqModule.forRoot({
  store: './data',
  defaults: '0.7',
  events: {
    // Keeps an event for a week, or longer while a listener needs it.
    retention: {
      policies: [{ patterns: ['**', 'dlq.**'], maxAgeMs: 7 * 86_400_000 }],
    },
  },
  // For jobs, install bullmq@6 and @nestjs/bullmq, and add:
  // jobs: {
  //   removeOnComplete: { count: 1000 },
  //   removeOnFail: { age: 7 * 86_400 }, // a week, in seconds
  // },
})`;
/** The call as an element of a module's imports. */
const ELEMENT = `    ${CALL.replaceAll('\n', '\n    ')},\n`;
const BULLMQ = { bullmq: '^6.9.0', '@nestjs/bullmq': '^12.0.0' };
const JOBS_ON = /^ +jobs: \{\n +removeOnComplete: .*\n +removeOnFail: /m;
const COMMON = "import { Module } from '@nestjs/common';\n";
const mainOf = (extension: string): string => `import { NestFactory } from '@nestjs/core';
import { EventEmitter2 } from '@nestjs/event-emitter';
import { AppModule } from './app.module${extension}';

async function bootstrap() {
  const app = await NestFactory.create(AppModule); // the application
  await app.listen(0, '127.0.0.1');
  await app.get(EventEmitter2).emitAsync('order.created', { id: 7 });
}
void bootstrap();
`;
const moduleOf = (metadata: string): string => `${COMMON}\n@Module(${metadata})\nexport class AppModule {}\n`;

const newDirectory = temporaryDirectories();
const start = nodeProcesses();

async function application(files: Files): Promise<string> {
  const dir = await newDirectory();
  for (const [path, text] of Object.entries({ 'package.json': '{}', 'src/main.ts': mainOf(''), ...files })) {
    await mkdir(dirname(join(dir, path)), { recursive: true });
    await writeFile(join(dir, path), text);
  }
  return dir;
}

/** An application that is only edited, so it needs no packages of its own. */
async function linkedApplication(files: Files): Promise<string> {
  const dir = await application(files);
  await mkdir(join(dir, 'node_modules'));
  await symlink(REPOSITORY, join(dir, 'node_modules/mmmq'), 'junction');
  return dir;
}

/** @returns all that the Nest CLI printed */
async function nestAdd(cwd: string, ...words: string[]): Promise<string> {
  const run = promisify(execFile)(process.execPath, [NEST, 'add', 'mmmq', '--skip-install', ...words], { cwd });
  const { stdout, stderr } = await run.catch((failure: { stdout: string; stderr: string }) => failure);
  return stdout + stderr;
}

async function filesOf(dir: string, under = ''): Promise<Files> {
  const files: Files = {};
  for (const entry of await readdir(join(dir, under), { withFileTypes: true })) {
    const path = `${under}${entry.name}`;
    if (entry.isFile()) files[path] = await readFile(join(dir, path), 'utf8');
    else if (entry.name !== 'node_modules') Object.assign(files, await filesOf(dir, `${path}/`));
  }
  return files;
}

describe('nest add mmmq', () => {
  it.each([
    { type: 'module', extension: '.js', dependencies: BULLMQ },
    { type: 'commonjs', extension: '', dependencies: {} },
  ])('gives a $type application a working handler, and changes nothing the second time', async (project) => {
    const { type, extension, dependencies } = project;
    const hasJobs = dependencies === BULLMQ;
    const dir = await application({
      'package.json': JSON.stringify({ type, dependencies }),
      '.gitignore': '/dist',
      'src/main.ts': mainOf(extension),
      'src/app.module.ts': moduleOf('{\n  imports: [],\n  providers: [],\n}'),
    });
    await install(await pack(await newDirectory()), dir, { optionalPeers: false });
    for (const name of Object.keys(dependencies)) await link(dir, name);
    await nestAdd(dir);
    const added = await filesOf(dir);
    expect(added['.gitignore']).toBe('/dist\n\n# Events and jobs stored by mmmq\n/data\n');
    expect(added['src/main.ts']).toContain('// the application\n  app.enableShutdownHooks();\n  await app.listen');
    expect(added['src/app.module.ts']).toContain('    }),\n  ],\n  providers: [OrderEventsListener],\n');
    expect(JOBS_ON.test(added['src/app.module.ts'])).toBe(hasJobs);

    expect(await nestAdd(dir)).toContain('mmmq is already set up in src/app.module.ts');
    expect(await filesOf(dir)).toEqual(added);

    expect(await compile(dir)).toEqual([]);
    const program = start(join(dir, 'dist/main.js'), { cwd: dir });
    await program.printed(/order 7 was created/);
    await program.end();
    expect([program.errors, await readdir(join(dir, 'data'))]).toEqual([
      '',
      expect.arrayContaining(['handler.orders']),
    ]);
  });

  it.each([
    ['no lists', '{}', `{\n  imports: [\n${ELEMENT}  ],\n  providers: [OrderEventsListener],\n}`],
    [
      'comments',
      '{\n  imports: [\n    A.forRoot({ imports: [] }) // a ]\n  ],\n  providers: [B /* b */],\n}',
      `{\n  imports: [\n    A.forRoot({ imports: [] }), // a ]\n${ELEMENT}  ],\n` +
        '  providers: [B, OrderEventsListener /* b */],\n}',
    ],
    [
      'lists in variables',
      '{\n  imports,\n  providers: all(),\n}',
      `{\n  imports: [\n    ...imports,\n${ELEMENT}  ],\n  providers: [...all(), OrderEventsListener],\n}`,
    ],
  ])('edits a module with %s, and keeps its line endings', async (_, before, after) => {
    const dir = await linkedApplication({ 'src/app.module.ts': moduleOf(before).replaceAll('\n', '\r\n') });
    await nestAdd(dir);
    const imports =
      "import { MmmqModule } from 'mmmq';\nimport { OrderEventsListener } from './order-events.listener';\n";
    const expected = moduleOf(after).replace(COMMON, COMMON + imports);
    expect((await filesOf(dir))['src/app.module.ts']).toBe(expected.replaceAll('\n', '\r\n'));
  });

  it.each([
    ['a default connection', "BullModule.forRoot({ connection: { host: 'redis' } })"],
    ["BullMQ's default of localhost", "BullModule.registerQueue({ name: 'mail' })"],
  ])('leaves jobs on Redis that use %s', async (_, call) => {
    const dir = await linkedApplication({
      'package.json': JSON.stringify({ dependencies: BULLMQ }),
      'src/app.module.ts': moduleOf('{}'),
      'src/mail.module.ts': moduleOf(`{ imports: [${call}] }`),
    });
    expect(await nestAdd(dir)).toContain('The queues of src/mail.module.ts stay on Redis');
    const module = (await filesOf(dir))['src/app.module.ts'];
    expect(module).toContain('MmmqModule.forRoot');
    expect(module).not.toContain('jobs');
  });

  it('does not turn on jobs for BullMQ 5', async () => {
    const dir = await linkedApplication({
      'package.json': JSON.stringify({ dependencies: { ...BULLMQ, bullmq: '^5.60.0' } }),
      'src/app.module.ts': moduleOf('{}'),
    });
    await nestAdd(dir);
    expect((await filesOf(dir))['src/app.module.ts']).toContain(ELEMENT);
  });

  it.each([
    ['LocalModule', 'mmmq/local', 'LocalModule.forRoot()'],
    ['mmmqConnection', 'mmmq/bullmq', "BullModule.forRoot({ connection: mmmqConnection({ dir: './jobs' }) })"],
  ])('changes nothing in an application with %s, and says how to move', async (name, from, call) => {
    const module = `import { ${name} } from '${from}';\n${moduleOf(`{ imports: [${call}] }`)}`;
    const dir = await linkedApplication({ 'src/app.module.ts': module });
    const before = await filesOf(dir);
    expect(await nestAdd(dir)).toContain('To replace it with MmmqModule, see node_modules/mmmq/docs/start/');
    expect(await filesOf(dir)).toEqual(before);
  });

  it('keeps the generated end-to-end test out of the data directory', async () => {
    const dir = await linkedApplication({
      'src/app.module.ts': moduleOf('{}'),
      'test/app.e2e-spec.ts': `import { Test } from '@nestjs/testing';
beforeEach(async () => {
  const fixture = await Test.createTestingModule({
    imports: [AppModule],
  }).compile();
});`,
    });
    await nestAdd(dir);
    expect((await filesOf(dir))['test/app.e2e-spec.ts']).toBe(`import { Test } from '@nestjs/testing';
import { withMemoryStorage } from 'mmmq/testing';
beforeEach(async () => {
  const fixture = await withMemoryStorage(
    Test.createTestingModule({
      imports: [AppModule],
    }),
  ).compile();
});`);
  });

  it('converts every test of the root module, and names those that it cannot convert', async () => {
    const builder = 'await Test.createTestingModule({ imports: [AppModule] }).compile();\n';
    const unchanged = {
      'src/orders.service.spec.ts': builder.replace('AppModule', 'OrdersModule'),
      'test/factory.e2e-spec.ts': 'await NestFactory.create(AppModule);',
      'test/indirect.e2e-spec.ts': 'await startApplication(AppModule);',
    };
    const dir = await linkedApplication({
      'src/app.module.ts': moduleOf('{}'),
      'src/app.module.spec.ts': builder,
      'test/orders/orders.e2e-spec.ts': builder + builder.replace('Test.', 'Test\n  .'),
      'e2e/create-app.ts': builder,
      ...unchanged,
    });
    const output = await nestAdd(dir);
    const files = await filesOf(dir);
    const wrapsIn = (path: string) => files[path]?.match(/withMemoryStorage\(/g)?.length;
    expect(['src/app.module.spec.ts', 'test/orders/orders.e2e-spec.ts', 'e2e/create-app.ts'].map(wrapsIn)).toEqual([
      1, 2, 1,
    ]);
    expect(files).toMatchObject(unchanged);
    expect(output.match(/[\w/.-]+(?= uses AppModule)/g)).toEqual([
      'test/factory.e2e-spec.ts',
      'test/indirect.e2e-spec.ts',
    ]);
  });

  it("leaves the user's data directory and listener file alone", async () => {
    const own = { 'data/countries.csv': 'kr', 'src/order-events.listener.ts': '// mine' };
    const dir = await linkedApplication({ ...own, 'src/app.module.ts': moduleOf('{}') });
    expect(await nestAdd(dir)).toContain('No example handler was added');
    expect(await filesOf(dir)).toMatchObject({
      ...own,
      '.gitignore': '# Events and jobs stored by mmmq\n/mmmq-data\n',
      'src/app.module.ts': expect.stringContaining("store: './mmmq-data'"),
    });
  });

  it('finds the root module of an application in a monorepo, and gives it its own directory', async () => {
    const dir = await linkedApplication({
      'nest-cli.json': JSON.stringify({ projects: { shop: { sourceRoot: 'apps/shop/src' } } }),
      'apps/shop/src/main.ts': mainOf('').replaceAll('AppModule', 'ShopModule').replace('./app.', './shop.'),
      'apps/shop/src/shop.module.ts': moduleOf('{}').replace('AppModule', 'ShopModule'),
    });
    await nestAdd(dir, '--project', 'shop');
    expect((await filesOf(dir))['apps/shop/src/shop.module.ts']).toContain("store: './data-shop'");
  });

  it('changes nothing and says what to add by hand if it cannot edit the module', async () => {
    const dir = await linkedApplication({ 'src/app.module.ts': moduleOf('{ ...shared }') });
    const before = await filesOf(dir);
    expect(await nestAdd(dir)).toContain(`add this to the imports of your root module:\n${CALL}`);
    expect(await filesOf(dir)).toEqual(before);
  });
});

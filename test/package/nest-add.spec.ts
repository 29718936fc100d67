import { execFile } from 'node:child_process';
import { mkdir, readdir, readFile, symlink, writeFile } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { promisify } from 'node:util';
import { describe, expect, it } from '@jest/globals';
import { nodeProcesses } from '../support/node-process.js';
import { temporaryDirectories } from '../support/temporary-directory.js';
import { compile, install, pack, REPOSITORY } from './installed-package.js';

type Files = Record<string, string>;

const NEST = join(REPOSITORY, 'node_modules/@nestjs/cli/bin/nest.js');
const CALL = "LocalModule.forRoot({ shared: true, storage: { rootDir: './data' } })";
const COMMON = "import { Module } from '@nestjs/common';\n";
const mainOf = (extension: string): string => `import { NestFactory } from '@nestjs/core';
import { Producer } from 'mmmq/producer';
import { AppModule } from './app.module${extension}';

async function bootstrap() {
  const app = await NestFactory.create(AppModule); // the application
  await app.listen(0, '127.0.0.1');
  await app.get(Producer).produce('order.created', { id: 7 });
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
    ['module', '.js'],
    ['commonjs', ''],
  ])('gives a %s application a working listener, and changes nothing the second time', async (type, extension) => {
    const dir = await application({
      'package.json': JSON.stringify({ type }),
      '.gitignore': '/dist',
      'src/main.ts': mainOf(extension),
      'src/app.module.ts': moduleOf('{\n  imports: [],\n  providers: [],\n}'),
    });
    await install(await pack(await newDirectory()), dir);
    await nestAdd(dir);
    const added = await filesOf(dir);
    expect(added['.gitignore']).toBe('/dist\n\n# Messages stored by mmmq\n/data\n');
    expect(added['src/main.ts']).toContain('// the application\n  app.enableShutdownHooks();\n  await app.listen');
    expect(added['src/app.module.ts']).toContain(
      `  imports: [\n    ${CALL},\n  ],\n  providers: [OrderEventsListener],\n`,
    );

    expect(await nestAdd(dir)).toContain('mmmq is already set up in src/app.module.ts');
    expect(await filesOf(dir)).toEqual(added);

    expect(await compile(dir)).toEqual([]);
    const program = start(join(dir, 'dist/main.js'), { cwd: dir });
    await program.printed(/order 7 was created/);
    await program.end();
    expect([program.errors, await readdir(join(dir, 'data'))]).toEqual(['', expect.arrayContaining(['order.created'])]);
  });

  it.each([
    ['no lists', '{}', `{\n  imports: [${CALL}],\n  providers: [OrderEventsListener],\n}`],
    [
      'comments',
      '{\n  imports: [\n    A.forRoot({ imports: [] }) // a ]\n  ],\n  providers: [B /* b */],\n}',
      `{\n  imports: [\n    A.forRoot({ imports: [] }), // a ]\n    ${CALL},\n  ],\n` +
        '  providers: [B, OrderEventsListener /* b */],\n}',
    ],
    [
      'lists in variables',
      '{ imports, providers: all() }',
      `{ imports: [...imports, ${CALL}], providers: [...all(), OrderEventsListener] }`,
    ],
  ])('edits a module with %s, and keeps its line endings', async (_, before, after) => {
    const dir = await linkedApplication({ 'src/app.module.ts': moduleOf(before).replaceAll('\n', '\r\n') });
    await nestAdd(dir);
    const imports =
      "import { LocalModule } from 'mmmq/local';\nimport { OrderEventsListener } from './order-events.listener';\n";
    const expected = moduleOf(after).replace(COMMON, COMMON + imports);
    expect((await filesOf(dir))['src/app.module.ts']).toBe(expected.replaceAll('\n', '\r\n'));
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

  it("leaves the user's data directory and listener file alone", async () => {
    const own = { 'data/countries.csv': 'kr', 'src/order-events.listener.ts': '// mine' };
    const dir = await linkedApplication({ ...own, 'src/app.module.ts': moduleOf('{}') });
    expect(await nestAdd(dir)).toContain('No example listener was added');
    expect(await filesOf(dir)).toMatchObject({
      ...own,
      '.gitignore': '# Messages stored by mmmq\n/mmmq-data\n',
      'src/app.module.ts': expect.stringContaining("rootDir: './mmmq-data'"),
    });
  });

  it('finds the root module of an application in a monorepo, and gives it its own directory', async () => {
    const dir = await linkedApplication({
      'nest-cli.json': JSON.stringify({ projects: { shop: { sourceRoot: 'apps/shop/src' } } }),
      'apps/shop/src/main.ts': mainOf('').replaceAll('AppModule', 'ShopModule').replace('./app.', './shop.'),
      'apps/shop/src/shop.module.ts': moduleOf('{}').replace('AppModule', 'ShopModule'),
    });
    await nestAdd(dir, '--project', 'shop');
    expect((await filesOf(dir))['apps/shop/src/shop.module.ts']).toContain("rootDir: './data-shop'");
  });

  it('changes nothing and says what to add by hand if it cannot edit the module', async () => {
    const dir = await linkedApplication({ 'src/app.module.ts': moduleOf('{ ...shared }') });
    const before = await filesOf(dir);
    expect(await nestAdd(dir)).toContain(`add ${CALL} to the imports of your root module`);
    expect(await filesOf(dir)).toEqual(before);
  });
});

import { readFileSync } from 'node:fs';
import { writeFile } from 'node:fs/promises';
import { delimiter, join } from 'node:path';
import { beforeAll, describe, expect, it } from '@jest/globals';
import { REPOSITORY } from '../package/installed-package.js';
import { applications } from './support/applications.js';
import { run } from './support/programs.js';

const withoutComments = (page: string) => readFileSync(join(REPOSITORY, page), 'utf8').replaceAll(/ +# .*/g, '');
const README = withoutComments('README.md');
const LINES = [README, withoutComments('docs/reference/compatibility.md')].flatMap((page) => page.split('\n'));
const { devDependencies: TESTED } = JSON.parse(readFileSync(join(REPOSITORY, 'package.json'), 'utf8'));
const tested = (...names: string[]) => Object.fromEntries(names.map((name) => [name, TESTED[name]]));
const TIMEOUT_MS = 600_000;

/** The example runs until it is stopped. */
const STOP_ON_DELIVERY = `
  const { write } = process.stdout;
  process.stdout.write = (text) => write.call(process.stdout, text, () => /order 7/.test(text) && process.exit());
`;

/** The parts of a project from `nest new` that `nest add` reads, with a `main.ts` that emits. */
const NEST_APPLICATION = {
  'package.json': JSON.stringify({
    name: 'shop',
    type: 'module',
    dependencies: tested(
      '@nestjs/common',
      '@nestjs/core',
      '@nestjs/event-emitter',
      '@nestjs/platform-express',
      'reflect-metadata',
      'rxjs',
    ),
    devDependencies: tested('@nestjs/cli', '@types/node', 'typescript'),
  }),
  'src/app.module.ts': "import { Module } from '@nestjs/common';\n\n@Module({})\nexport class AppModule {}\n",
  'src/main.ts': `import { NestFactory } from '@nestjs/core';
    import { EventEmitter2 } from '@nestjs/event-emitter';
    import { AppModule } from './app.module.js';

    const app = await NestFactory.create(AppModule);
    await app.listen(0, '127.0.0.1');
    await app.get(EventEmitter2).emitAsync('order.created', { id: 7 });`,
};

/** The words of the first line that starts like this, in the README or else on the page on compatibility. */
function documented(start: string): string[] {
  const line = LINES.find((each) => each.startsWith(start));
  if (line === undefined) throw new Error(`the docs have no line that starts with "${start}"`);
  return line.split(' ');
}

const application = applications();
let env: Record<string, string>;

beforeAll(async () => {
  const cwd = await application.empty();
  await run(['npm', 'install', '--prefer-offline', '--no-audit', 'pnpm@12', '@yarnpkg/cli-dist@4'], { cwd });
  env = {
    PATH: [join(cwd, 'node_modules/.bin'), process.env['PATH']].join(delimiter),
    npm_config_prefer_offline: 'true',
    npm_config_audit: 'false',
    pnpm_config_store_dir: join(cwd, 'pnpm-store'),
    YARN_GLOBAL_FOLDER: join(cwd, 'yarn-store'),
    YARN_NPM_REGISTRY_SERVER: (await run(['npm', 'config', 'get', 'registry'])).stdout.trim(),
    YARN_ENABLE_TELEMETRY: 'false',
    // Yarn turns this on in CI.
    YARN_ENABLE_IMMUTABLE_INSTALLS: 'false',
  };
}, TIMEOUT_MS);

describe.each([
  { name: 'npm', add: ['npm', 'install'], exec: ['npx'], node: ['node'] },
  { name: 'pnpm', add: ['pnpm', 'add'], exec: ['pnpm', 'exec'], node: ['node'] },
  { name: 'Yarn', add: ['yarn', 'add'], exec: ['yarn'], node: ['yarn', 'node'] },
])('$name', ({ add, exec, node }) => {
  /** Compiles a program as the README does, and runs it until a listener has its message. */
  async function outputOf(cwd: string, main: string): Promise<string> {
    await run([...exec, 'tsc', `${main}.ts`, ...documented('npx tsc').slice(3)], { cwd, env });
    await writeFile(join(cwd, 'stop.cjs'), STOP_ON_DELIVERY);
    return (await run([...node, '-r', './stop.cjs', `${main}.js`], { cwd, env, timeoutMs: 60_000 })).stdout;
  }

  async function install(cwd: string, words: string[]): Promise<void> {
    const tarball = await application.tarball();
    await run(
      words.map((word) => word.replace('<tarball>', tarball)),
      { cwd, env },
    );
  }

  it(
    "runs the README's example after the documented command",
    async () => {
      const cwd = await application.empty({ 'main.ts': /```ts\n(import .*?)```/s.exec(README)[1] });
      await install(cwd, documented(add.join(' ')));
      await install(cwd, [...add, ...documented('npm install -D').slice(2)]);
      expect(await outputOf(cwd, 'main')).toContain('mailing order 7');
    },
    TIMEOUT_MS,
  );

  it(
    'gives a working handler after nest add',
    async () => {
      const cwd = await application.empty(NEST_APPLICATION);
      // Only the package, as `nest add` itself would install it from a registry.
      await install(cwd, documented(add.join(' ')).slice(0, 3));
      await run([...exec, 'nest', 'add', 'mmmq', '--skip-install'], { cwd, env });
      expect(await outputOf(cwd, 'src/main')).toContain('order 7 was created');
    },
    TIMEOUT_MS,
  );
});

import { execFile, type ExecFileException } from 'node:child_process';
import { cp, mkdir, readdir, readFile, writeFile } from 'node:fs/promises';
import { delimiter, dirname, join } from 'node:path';
import { promisify } from 'node:util';
import { transformFile } from '@swc/core';
import { freePort } from '../support/free-port.js';

const FIXTURES = join(import.meta.dirname, 'nest-new');

/** With an empty cache and a busy machine, an installation takes over a minute. */
export const INSTALL_TIMEOUT_MS = 300_000;
/**
 * Only ends a command that hangs. A type check takes over a minute on a busy machine. This is just below Jest's limit
 * for a test, so that the failure has the command's output.
 */
export const COMMAND_TIMEOUT_MS = 170_000;
/** What README.md tells users of Nest 10 and 11 to install with the package. npm would pick versions for Nest 12. */
export const OLDER_PEERS = ['@nestjs/axios@4', '@nestjs/config@4', '@nestjs/event-emitter@3'];
/** What the test application uses beyond that. */
const OPTIONAL_PEERS = ['ajv@8', 'ajv-formats@3', 'class-validator', 'class-transformer', 'node-pg-migrate@9', 'pg@8'];

/** Nest 10 keeps BullMQ 5, as an application that has not upgraded. BullMQ 6 does not install ioredis. */
const queuePackages = (major: number) => (major === 10 ? ['bullmq@5'] : ['bullmq@6', `@nestjs/bullmq@${major}`]);

const ordinaryPackages = (major: number) =>
  major < 12 ? ['@nestjs/schedule@6'] : ['@nestjs/schedule@12', '@nestjs/platform-node@12', '@nestjs/observe@0.3.3'];

/** What the application's main.ts prints. */
export const MAIN_OUTPUT = {
  journal: ['Order 7 from order.created', 'closed'],
  shop: ['listener: no card for order 8', 'closed'],
  durable: {
    emitter: ['startup', 'emitAsync', 'shutdown', 'startup'],
    cqrs: ['publish', 'publishAll', 'commit'],
    inMemory: ['saga', 'publishAll', 'commit', 'private'],
    failures: ['args[0].extra'],
  },
  depth: 1,
  offset: 0,
  rows: [{ one: 1 }],
  contracts: true,
  kafka: 'KafkaModule',
  kafkaConsumer: 'KafkaConsumerModule',
};

/** The test application, in the project that `nest new` generates. */
export class NestApplication {
  private constructor(
    readonly dir: string,
    private readonly databaseUrl: string,
  ) {}

  /** Installs from the registry, so the versions are those that a new user gets today. */
  static async install(major: number, dir: string, tarball: string, databaseUrl: string): Promise<NestApplication> {
    await cp(join(FIXTURES, `nest-${major}`), dir, { recursive: true });
    await cp(join(FIXTURES, 'application'), dir, { recursive: true });
    // Nest 10 does not set esModuleInterop.
    if (major === 10) await edit(join(dir, 'test/app.e2e-spec.ts'), 'import request', 'import * as request');
    const app = new NestApplication(dir, databaseUrl);
    // The adapter 11.2.12 requires an ES module, which Jest cannot load as Nest 11 sets it up.
    const fastify = `@nestjs/platform-fastify@${major === 11 ? '11.2.8' : major}`;
    const packages = [...(major < 12 ? OLDER_PEERS : []), ...OPTIONAL_PEERS, fastify];
    packages.push(...queuePackages(major), ...ordinaryPackages(major), `@nestjs/cqrs@${major}`);
    await app.add([tarball, ...packages]);
    return app;
  }

  /** An empty project with the compiler options of Nest 12, and only these packages from the registry. */
  static async withPackages(dir: string, packages: readonly string[]): Promise<NestApplication> {
    await cp(join(FIXTURES, 'nest-12/tsconfig.json'), join(dir, 'tsconfig.json'));
    await writeFile(join(dir, 'package.json'), JSON.stringify({ private: true }));
    const app = new NestApplication(dir, '');
    await app.add(packages);
    return app;
  }

  async add(packages: readonly string[]): Promise<void> {
    await this.run(['npm', 'install', '--prefer-offline', '--ignore-scripts', '--no-audit', ...packages], {
      timeoutMs: INSTALL_TIMEOUT_MS,
    });
  }

  /** The ES module variant that Nest 12 offers, in a subfolder that shares the installed packages. */
  async asEsModules(): Promise<NestApplication> {
    const dir = join(this.dir, '.esm');
    await cp(join(FIXTURES, 'application'), dir, { recursive: true });
    await cp(join(this.dir, 'tsconfig.json'), join(dir, 'tsconfig.json'));
    await edit(join(dir, 'tsconfig.json'), '"jest"', '"vitest/globals"');
    const scripts = { 'test:e2e': 'vitest run --config ./vitest.config.e2e.mjs' };
    await writeFile(join(dir, 'package.json'), JSON.stringify({ type: 'module', scripts }));
    for (const file of await readdir(dir, { recursive: true }))
      if (file.endsWith('.ts')) await edit(join(dir, file), /(from '\.[^']+)'/g, "$1.js'");
    return new NestApplication(dir, this.databaseUrl);
  }

  /** Compiles the application with job queues, in a subfolder that shares the installed packages. */
  async withQueues(type: 'commonjs' | 'module'): Promise<NestApplication> {
    const app = new NestApplication(join(this.dir, `.queues-${type}`), this.databaseUrl);
    await cp(join(FIXTURES, 'queues'), app.dir, { recursive: true });
    // Two files, so that two workers of Jest use the same name at the same time.
    await cp(join(app.dir, 'src/mail.test.ts'), join(app.dir, 'src/copy.test.ts'));
    await cp(join(this.dir, 'tsconfig.json'), join(app.dir, 'tsconfig.json'));
    await writeFile(join(app.dir, 'package.json'), JSON.stringify({ type }));
    await app.run(['npx', 'tsc', '--rootDir', 'src']);
    return app;
  }

  /**
   * Compiles an application that was not written for mmmq, in a subfolder that shares the installed packages.
   * @returns the path of its program
   */
  async compileOrdinary(): Promise<string> {
    const app = new NestApplication(join(this.dir, '.ordinary'), this.databaseUrl);
    await cp(join(FIXTURES, 'ordinary'), app.dir, { recursive: true });
    return app.compileWithSwc();
  }

  /** Compiles src/ to CommonJS in swc/, with the options of `nest build --builder swc`. */
  async compileWithSwc(): Promise<string> {
    const [source, out] = [join(this.dir, 'src'), join(this.dir, 'swc')];
    await mkdir(out);
    for (const file of await readdir(source)) {
      const { code } = await transformFile(join(source, file), {
        swcrc: false,
        module: { type: 'commonjs' },
        jsc: {
          target: 'es2021',
          parser: { syntax: 'typescript', decorators: true },
          transform: { legacyDecorator: true, decoratorMetadata: true, useDefineForClassFields: false },
          keepClassNames: true,
        },
      });
      await writeFile(join(out, file.replace(/\.ts$/, '.js')), code);
    }
    return join(out, 'main.js');
  }

  /**
   * Runs a command, with `node` first on the PATH.
   * @throws {Error} with all output, unless the command exits with 0
   */
  async run(
    [command = '', ...words]: readonly string[],
    { cwd = this.dir, timeoutMs = COMMAND_TIMEOUT_MS } = {},
  ): Promise<{ stdout: string; stderr: string }> {
    const env = {
      ...process.env,
      PATH: [dirname(process.execPath), process.env['PATH']].join(delimiter),
      PORT: String(await freePort()),
      DATABASE_URL: this.databaseUrl,
      NODE_OPTIONS: '',
      NO_COLOR: '1',
      FORCE_COLOR: undefined,
    };
    return promisify(execFile)(command, words, { cwd, env, timeout: timeoutMs }).catch((error: ExecFileException) => {
      const ending = error.killed ? `Stopped after ${timeoutMs} ms` : `Ended with ${error.signal ?? error.code}`;
      throw new Error(`${ending}. ${error.message}${error.stdout}`, { cause: error });
    });
  }
}

async function edit(path: string, old: string | RegExp, replacement: string): Promise<void> {
  await writeFile(path, (await readFile(path, 'utf8')).replace(old, replacement));
}

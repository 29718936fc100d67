import { execFileSync } from 'node:child_process';
import { existsSync } from 'node:fs';
import { mkdtemp, readFile, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it } from '@jest/globals';
import { nodeProcesses } from '../support/node-process.js';
import { PostgresServer } from '../support/postgres-server.js';
import { oneInGate } from '../support/sweep-budget.js';
import { temporaryDirectories } from '../support/temporary-directory.js';
import { TestConsumer } from '../support/test-consumer.js';
import { bundle, pack, REPOSITORY } from './installed-package.js';
import { INSTALL_TIMEOUT_MS, MAIN_OUTPUT, NestApplication, OLDER_PEERS } from './nest-application.js';

const MAJORS = [10, 11, 12];
const TESTS_IN_APPLICATION = 24;
const TEST_E2E = ['npm', 'run', 'test:e2e', '--', '--testTimeout=60000'];
/** The memory limit makes Jest use workers even for quick tests. */
const JEST_IN_WORKERS = ['--rootDir=dist', '--maxWorkers=2', '--workerIdleMemoryLimit=1GB', '--testTimeout=60000'];
const QUEUES_OUTPUT = {
  failures: ['no answer from ann'],
  completed: ['ann', 'bob', 'cy'],
  stored: ['mailed bob, then mailed cy', 'mailed bob', 'mailed ann'],
};
const SHOP_OUTPUT = {
  stateInScript: 'waiting',
  failures: [{ kind: 'job', queue: 'mail', id: 'ann', attempt: 1, isLastAttempt: false }],
  completed: ['ann'],
};

/** What docs/reference/footprint.md lists for an application without jobs. */
const WRAPPED = ['BeforeShutdown', 'Bootstrap', 'Destroy', 'Init', 'Shutdown'].map(
  (hook) => `NestApplicationContext.call${hook}Hook`,
);

const newDirectory = temporaryDirectories();
const start = nodeProcesses();

let root: string;
let tarball: string;
let postgres: PostgresServer;

beforeAll(async () => {
  root = await mkdtemp(join(tmpdir(), 'mmmq-test-'));
  tarball = await pack(root);
  postgres = await PostgresServer.start();
});
afterAll(async () => {
  await rm(root, { recursive: true, force: true });
  await postgres.stop();
});

describe('the tarball', () => {
  const check = (program: string, ...words: string[]): string =>
    execFileSync(join(REPOSITORY, 'node_modules/.bin', program), [tarball, ...words], { encoding: 'utf8' });

  it('passes publint', () => {
    expect(check('publint', '--strict')).not.toMatch(/Errors|Warnings/);
  });

  it('has the right types under every module resolution', () => {
    expect(check('attw', '--format', 'ascii', '--no-definitely-typed')).toContain('No problems found');
  });

  it('is installed here as README.md says', async () => {
    expect(await readFile(join(REPOSITORY, 'README.md'), 'utf8')).toContain(OLDER_PEERS.join(' '));
  });
});

describe.each(MAJORS)('an application from "nest new" of Nest %i', (major) => {
  let app: NestApplication;

  beforeAll(async () => {
    app = await NestApplication.install(major, join(root, `nest-${major}`), tarball, await postgres.createDatabase());
  }, INSTALL_TIMEOUT_MS);

  // The gate runs every case for one major, and one supertest test for each of the others.
  const hasEveryCase = oneInGate(MAJORS).includes(major);

  it('passes a supertest test under Jest', async () => {
    const { stderr } = await app.run(TEST_E2E);
    expect(stderr).toContain(`${TESTS_IN_APPLICATION} passed, ${TESTS_IN_APPLICATION} total`);
  });

  if (!hasEveryCase) return;

  it('stores and delivers a message with the mmmq command', async () => {
    const consumer = await TestConsumer.start();
    try {
      const cwd = await newDirectory();
      const dispatchers = [{ name: 'orders', host: consumer.url, patterns: ['**'] }];
      await writeFile(join(cwd, 'mmmq.yaml'), JSON.stringify({ mmmq: { dispatchers } }));
      const broker = start(join(app.dir, 'node_modules/.bin/mmmq'), {
        cwd,
        arguments: ['start', '--port', '0', '--admin-port', '0', '--config', 'mmmq.yaml'],
      });
      const [, url] = await broker.printed(/mmmq is ready on (\S+)/);
      const headers = { 'content-type': 'application/json' };
      await fetch(`${url}/messages`, { method: 'POST', headers, body: '{"topic":"order.created","content":1}' });
      expect(await consumer.until((all) => all.length > 0)).toMatchObject([{ topic: 'order.created' }]);
      const [, adminUrl] = await broker.printed(/the console is at (\S+)\/console/);
      expect(await (await fetch(`${adminUrl}/admin/v1/overview`)).json()).toMatchObject({ published: 1 });
      expect([await broker.end(), broker.errors]).toEqual([{ code: 0, signal: null }, '']);
    } finally {
      await consumer.stop();
    }
  });

  describe('that was not written for mmmq', () => {
    const platforms = ['Express', 'Fastify', ...(major < 12 ? [] : ['Node'])];
    let main: string;
    let alone: unknown;

    /** Also fails if the process does not exit by itself, or prints a warning. */
    async function observe(place: string, mode = 'plain') {
      const { stdout, stderr } = await app.run(['node', main, place, mode, ...platforms], {
        cwd: await newDirectory(),
      });
      expect(stderr).toBe('');
      return JSON.parse(stdout);
    }

    beforeAll(async () => {
      main = await app.compileOrdinary();
      alone = (await observe('none')).shop;
    });

    it.each(['first', 'last'])('observes no change with mmmq as its %s import', async (place) => {
      const working = { cronJobs: ['refresh', 'warm'], journal: expect.arrayContaining(['Prices price.*']) };
      expect(alone).toMatchObject(platforms.map(() => working));
      expect(await observe(place)).toEqual({
        shop: alone,
        statuses: platforms.map(() => [200, 200]),
        patchesOnImport: [],
        patches: WRAPPED,
      });
    });

    if (major >= 12)
      it('observes no change with the instrument of @nestjs/observe', async () => {
        const { shop, statuses } = await observe('last', 'instrumented');
        expect({ shop, statuses }).toEqual({ shop: alone, statuses: platforms.map(() => [200, 200]) });
      });
  });

  it('compiles with tsc and runs', async () => {
    await app.run(['npx', 'tsc']);
    expect(JSON.parse((await app.run(['node', 'dist/src/main.js'])).stdout)).toEqual(MAIN_OUTPUT);
  });

  it('runs from swc, and from a bundle in a folder without packages', async () => {
    const main = await app.compileWithSwc();
    expect(JSON.parse((await app.run(['node', main])).stdout)).toEqual(MAIN_OUTPUT);
    const [format, file] = major < 12 ? (['cjs', 'main.cjs'] as const) : (['esm', 'main.mjs'] as const);
    const cwd = await newDirectory();
    await bundle(main, join(cwd, file), format);
    expect(JSON.parse((await app.run(['node', file], { cwd })).stdout)).toEqual(MAIN_OUTPUT);
  });

  if (major === 10)
    it.each([
      ['commonjs', "const { mmmqConnection } = require('mmmq/bullmq');"],
      ['module', "import { mmmqConnection } from 'mmmq/bullmq';"],
    ])('is told to upgrade BullMQ 5, as %s', async (type, loading) => {
      const program = `${loading} mmmqConnection({ dir: 'data' });`;
      await expect(app.run(['node', `--input-type=${type}`, '-e', program])).rejects.toThrow(
        /mmmq\/bullmq needs BullMQ 6.*run "npm install bullmq@6"/,
      );
    });
  else
    describe.each(oneInGate(['commonjs', 'module'] as const))('with @nestjs/bullmq, as %s', (type) => {
      let queues: NestApplication;

      beforeAll(async () => {
        queues = await app.withQueues(type);
      });

      it('runs jobs, events and a flow without ioredis', async () => {
        expect(existsSync(join(app.dir, 'node_modules/ioredis'))).toBe(false);
        const { stdout, stderr } = await queues.run(['node', 'dist/main.js', await newDirectory()]);
        expect([JSON.parse(stdout), stderr]).toEqual([QUEUES_OUTPUT, '']);
      });

      it('runs the same queues under MmmqModule', async () => {
        const { stdout, stderr } = await queues.run(['node', 'dist/shop.js', await newDirectory()]);
        expect([JSON.parse(stdout), stderr]).toMatchObject([SHOP_OUTPUT, '']);
      });

      it('passes tests in parallel workers of Jest', async () => {
        const flags = major === 11 && type === 'commonjs' ? [] : ['--experimental-vm-modules'];
        const jest = join(app.dir, 'node_modules/jest/bin/jest.js');
        const { stderr } = await queues.run(['node', ...flags, jest, '--transform={}', ...JEST_IN_WORKERS]);
        expect(stderr).toContain('8 passed, 8 total');
        expect(stderr).not.toContain('failed to exit');
      });

      if (major === 12 && type === 'module')
        it('passes the same tests under Vitest', async () => {
          expect((await queues.run(['npx', 'vitest', 'run', '--testTimeout=60000'])).stdout).toContain('8 passed');
        });
    });

  if (major === 10)
    it('is told to upgrade BullMQ 5 for the option jobs', async () => {
      const program = `const { MmmqModule } = require('mmmq');
        require('@nestjs/core').NestFactory.createApplicationContext(MmmqModule.forRoot({ jobs: true }));`;
      await expect(app.run(['node', '-e', program])).rejects.toThrow(/needs BullMQ 6.*run "npm install bullmq@6/);
    });

  if (major === 10)
    it(
      'runs with the oldest @nestjs/event-emitter',
      async () => {
        await app.add(['@nestjs/event-emitter@2.1.0']);
        expect(JSON.parse((await app.run(['node', 'dist/src/main.js'])).stdout)).toEqual(MAIN_OUTPUT);
      },
      INSTALL_TIMEOUT_MS,
    );

  if (major === 11)
    it('gets one copy of each class from require and import', async () => {
      const program = `import('mmmq/consumer').then(({ Reject }) =>
        console.log(Reject === require('mmmq/consumer').Reject))`;
      expect(await app.run(['node', '-e', program])).toMatchObject({ stdout: 'true\n', stderr: '' });
    });

  if (major === 12)
    it('passes the supertest test under Vitest as ES modules', async () => {
      const esm = await app.asEsModules();
      expect((await esm.run(TEST_E2E)).stdout).toContain(`Tests  ${TESTS_IN_APPLICATION} passed`);
    });
});

import { cp, mkdtemp, readFile, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it } from '@jest/globals';
import { pack, REPOSITORY } from './installed-package.js';
import { COMMAND_TIMEOUT_MS, INSTALL_TIMEOUT_MS, NestApplication } from './nest-application.js';

const NEST = ['@nestjs/common@12', '@nestjs/core@12', '@nestjs/platform-express@12', '@nestjs/swagger@12'];
const PACKAGES = [...NEST, '@sentry/nestjs@11', 'typescript@6', '@types/node@26'];
const GUIDE = join(REPOSITORY, 'docs/start/configuration.md');
/** What the listener's errors must lead to, whatever else the application has. */
const OUTCOME = {
  attempts: { 'order.failed': 4, 'order.rejected': 1, 'order.deferred': 6 },
  deadLetters: ['cannot mail; caused by: no such mailbox', 'no address'],
  swagger: ['/orders'],
};

let dir: string;
let app: NestApplication;

beforeAll(async () => {
  dir = await mkdtemp(join(tmpdir(), 'mmmq-test-'));
  app = await NestApplication.withPackages(dir, [await pack(dir), ...PACKAGES]);
  await cp(join(import.meta.dirname, 'host-application'), dir, { recursive: true });
  const [module = ''] = /^\/\/ src\/events\.module\.ts\n.*?(?=^```)/ms.exec(await readFile(GUIDE, 'utf8')) ?? [];
  await writeFile(join(dir, 'src/events.module.ts'), module);
  await app.run(['npx', 'tsc', '--rootDir', 'src', '--types', 'node']);
}, INSTALL_TIMEOUT_MS + COMMAND_TIMEOUT_MS);

afterAll(() => rm(dir, { recursive: true, force: true }));

async function run(setup: string, ...paths: string[]) {
  const cwd = await mkdtemp(join(dir, 'run-'));
  const command = ['node', join(dir, 'dist/main.js'), setup, ...paths];
  const { stdout } = await app.run(command, { cwd });
  return JSON.parse(stdout.trim().split('\n').at(-1) as string);
}

describe('an application with Sentry, Swagger and a global guard', () => {
  it("reports each first failure, and reaches the console, with the guide's module", async () => {
    const statuses = { '/orders': 403, '/docs': 200, '/mmmq/docs': 200, '/mmmq/admin/v1/topics': 401 };
    const { sentry, ...result } = await run('guide', ...Object.keys(statuses));
    expect(result).toEqual({ ...OUTCOME, statuses });
    // Sentry may drop the last attempt as a duplicate of the first.
    const early = sentry.filter(({ tags }) => tags.attempt !== OUTCOME.attempts['order.failed']);
    const tags = { source: 'Mailer.onOrder', attempt: 1 };
    expect(early.toSorted((a, b) => a.errors.length - b.errors.length)).toEqual([
      { errors: ['no address'], tags },
      { errors: ['no such mailbox', 'cannot mail'], tags },
    ]);
  });

  it("keeps its verdicts if Sentry's filter runs for listeners", async () => {
    expect(await run('enhancers')).toMatchObject(OUTCOME);
  });

  it('takes signed deliveries on public routes, and keeps the other routes behind the guard', async () => {
    const statuses = { '/health/ready': 200, '/queues/mail/jobs/1': 403 };
    const { sentry, ...result } = await run('http', ...Object.keys(statuses));
    expect(result).toEqual({ ...OUTCOME, statuses });
    expect(sentry.map(({ errors }) => errors.at(-1)).toSorted()).toEqual(['cannot mail', 'no address']);
  });
});

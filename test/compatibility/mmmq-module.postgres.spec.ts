import { join, resolve } from 'node:path';
import { afterAll, beforeAll, describe, expect, it } from '@jest/globals';
import { releasedSource } from '../queues/support/released-source.js';
import { type NodeProcess, nodeProcesses } from '../support/node-process.js';
import { PostgresServer } from '../support/postgres-server.js';
import { temporaryDirectories } from '../support/temporary-directory.js';

const PROGRAM = join(import.meta.dirname, 'mmmq-module.program.mjs');
const PAID = ['got event paid of acme', 'got job paid of acme', 'got listener error attempt paid'];

const newDirectory = temporaryDirectories();
const run = nodeProcesses();
const roots = { released: '', today: resolve('dist') };
let server: PostgresServer;
beforeAll(async () => {
  server = await PostgresServer.start();
  roots.released = (await releasedSource('0ac95589')).root;
});
afterAll(() => server.stop());

async function start(version: keyof typeof roots, store: string, orders: string[] = []): Promise<NodeProcess> {
  const settings = { root: roots[version], store, orders, work: orders.length === 0 };
  const app = run(PROGRAM, { cwd: await newDirectory(), env: { SETTINGS: JSON.stringify(settings) } });
  const [, url] = await app.printed(/ready on (\S+)/);
  await app.printed(/heard the emitter/);
  expect((await fetch(`${url}/mmmq/admin/v1/topics`)).status).toBe(200);
  return app;
}

async function expectWork(worker: NodeProcess, lines: string[]): Promise<void> {
  for (const line of lines) await worker.printed(new RegExp(line));
  await worker.end();
  expect(worker.output.match(/^got .*/gm)?.toSorted()).toEqual(lines.toSorted());
}

describe('an MmmqModule application of release 0ac95589', () => {
  describe.each([
    ['released', 'today'],
    ['today', 'released'],
  ] as const)('that publishes on the %s package and works on the %s one', (publishing, working) => {
    it('keeps its events, jobs and context in a directory through kill -9', async () => {
      const dir = await newDirectory();
      const web = await start(publishing, dir, ['paid']);
      await web.end('SIGKILL');
      expect(web.output).not.toMatch(/^got /m);
      await expectWork(await start(working, dir), PAID);
    });

    it('joins its transactions on PostgreSQL', async () => {
      const url = await server.createDatabase();
      await start(publishing, url, ['declined', 'paid']);
      await expectWork(await start(working, url), [...PAID, 'got listener error attempt declined']);
    });
  });

  it('continues in the database to which the release has moved its directory', async () => {
    const dir = await newDirectory();
    const url = await server.createDatabase();
    const command = (root: string, ...words: string[]) =>
      run(join(root, 'cli/main.js'), { cwd: dir, arguments: words });
    await (await start('released', dir, ['paid'])).end();
    expect(await command(roots.released, 'migrate', dir, '--database', url).ended()).toMatchObject({ code: 0 });

    const status = command(roots.today, 'status', '--dir', dir);
    await status.ended();
    expect(status.errors).toMatch(new RegExp(`mmmq status --database \\S+${new URL(url).pathname}`));
    await expectWork(await start('today', url), PAID);
  });
});

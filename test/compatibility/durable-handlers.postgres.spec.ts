import { join, resolve } from 'node:path';
import { afterAll, beforeAll, describe, expect, it } from '@jest/globals';
import { releasedSource } from '../queues/support/released-source.js';
import { nodeProcesses } from '../support/node-process.js';
import { sql, untilTrue } from '../support/postgres-engine.js';
import { PostgresServer } from '../support/postgres-server.js';
import { temporaryDirectories } from '../support/temporary-directory.js';
import { callsTo } from './fixture.js';

const PROGRAM = join(import.meta.dirname, 'durable-handlers.program.mjs');
const MAILS = ['got first 5 1970 é spring true', 'got second 5 1970 é spring true'];
/** Spares the wait for the killed node's lease. */
const END_LEASES = 'UPDATE mmmq_broker.nodes SET expires_at = now()';

const newDirectory = temporaryDirectories();
const run = nodeProcesses();
const roots = { released: '', today: resolve('dist') };
let server: PostgresServer;
beforeAll(async () => {
  server = await PostgresServer.start();
  roots.released = (await releasedSource('f633f18a')).root;
});
afterAll(() => server.stop());

async function start(version: keyof typeof roots, store: string, isPublisher: boolean) {
  const env = { SETTINGS: JSON.stringify({ root: roots[version], store, isPublisher }) };
  const app = run(PROGRAM, { cwd: await newDirectory(), env });
  const [, url] = await app.printed(/ready on (\S+)/);
  const call = callsTo(() => `${url}/mmmq/admin/v1`);
  const hasFailedRun = async () => JSON.stringify(await call('GET', 'schedules')).includes('no recipients');
  return { app, call, hasFailedRun };
}

describe.each([
  ['released', 'today'],
  ['today', 'released'],
] as const)('the durable handlers of release f633f18a, killed on the %s package', (before, after) => {
  it.each(['a directory', 'PostgreSQL'])('keep their events and outcomes for the other one on %s', async (kind) => {
    const store = kind === 'PostgreSQL' ? await server.createDatabase() : await newDirectory();
    const publisher = await start(before, store, true);
    await publisher.call('POST', 'schedules/digest/runs', {});
    await untilTrue(publisher.hasFailedRun);
    await publisher.app.end('SIGKILL');
    if (kind === 'PostgreSQL') await sql(store, END_LEASES);

    const { app, hasFailedRun } = await start(after, store, false);
    await app.printed(/got second/);
    await app.printed(/got shipped 7 true/);
    expect(await hasFailedRun()).toBe(true);
    await app.end();
    expect(app.output.match(/^got (first|second).*/gm)).toEqual(MAILS);
  });
});

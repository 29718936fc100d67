import { resolve } from 'node:path';
import { afterAll, beforeAll, expect, it } from '@jest/globals';
import { RoundTripProxy } from '../counts/support/round-trip.proxy.js';
import { nodeProcesses } from '../support/node-process.js';
import { PostgresServer } from '../support/postgres-server.js';

const PROGRAM = resolve('test/queues/support/outage-log.program.mjs');
const WORKERS = 8;

const run = nodeProcesses();
let server: PostgresServer;
beforeAll(async () => void (server = await PostgresServer.start()));
afterAll(() => server.stop());

it.each(['MmmqModule', 'BullModule'])("logs an outage in a few lines of Nest's logger, under %s", async (kind) => {
  const proxy = await RoundTripProxy.before(await server.createDatabase());
  const program = run(PROGRAM, { cwd: process.cwd(), arguments: [kind, proxy.url] });
  await program.printed(/^started/m).finally(() => proxy.stop());
  await program.printed(/all have failed/);
  await program.end('SIGKILL');

  const [before, during] = program.output.split(/^started/m);
  expect(before.match(/.* listens$/gm)).toEqual(['logged queue q0: nobody listens']);
  expect(during).toMatch(/logged job queues: PostgreSQL at .* failed/);
  expect(during.match(/^logged/gm).length).toBeLessThan(WORKERS);
  expect(program.errors).toBe('');
});

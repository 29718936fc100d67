import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it } from '@jest/globals';
import { nodeProcesses } from '../support/node-process.js';
import { PostgresServer } from '../support/postgres-server.js';
import { temporaryDirectories } from '../support/temporary-directory.js';
import { untilTrue } from '../support/until.js';

const EXAMPLE = join(import.meta.dirname, '../../examples/dist/orders');

const newDirectory = temporaryDirectories();
const start = nodeProcesses();

describe('the orders example', () => {
  let server: PostgresServer;
  beforeAll(async () => {
    server = await PostgresServer.start();
  });
  afterAll(() => server.stop());

  const newOptions = async () => ({
    cwd: await newDirectory(),
    env: { DATABASE_URL: await server.createDatabase(), PORT: '0' },
  });

  it('passes its own end-to-end test', async () => {
    const test = start(join(EXAMPLE, 'orders.e2e-spec.js'), await newOptions());
    const { code } = await test.ended();
    expect({ code, output: test.output }).toEqual({ code: 0, output: expect.stringMatching(/ pass 2$/m) });
  });

  it("handles the README's order", async () => {
    const application = start(join(EXAMPLE, 'main.js'), await newOptions());
    const [, orders] = await application.printed(/listening on (\S+)\n/);
    const body = new URLSearchParams('item=tea&email=ann@example.com&card=valid');
    expect(await (await fetch(orders, { method: 'POST', body })).json()).toEqual({ id: 1 });
    await untilTrue(async () => {
      const { isMailed, isPacked, invoice } = await (await fetch(`${orders}/1`)).json();
      return isMailed && isPacked && invoice === 'invoice-1.pdf';
    });
    await application.end();
    // The tests' server does not sync, which is worth this warning.
    expect(application.errors.replace(/^.* has fsync off.*\n/m, '')).toBe('');
  });
});

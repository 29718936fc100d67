import { rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, it } from '@jest/globals';
import { type Browser, chromium } from 'playwright-core';
import { type NodeProcess, nodeProcesses } from '../support/node-process.js';
import { PostgresServer } from '../support/postgres-server.js';
import { temporaryDirectories } from '../support/temporary-directory.js';
import { ConsoleTab } from './console-tab.js';
import { findChromium } from './find-chromium.mjs';

const CLI = join(import.meta.dirname, '../../dist/cli/main.js');
const PROGRAM = join(import.meta.dirname, 'incidents.program.mjs');
const WHILE_DOWN = /net::ERR_|status of (401|503)/;

const start = nodeProcesses();
const newDirectory = temporaryDirectories();
let browser: Browser;
let server: PostgresServer;

beforeAll(async () => {
  [browser, server] = await Promise.all([
    chromium.launch({ executablePath: findChromium() }),
    PostgresServer.startOwn(),
  ]);
});
afterAll(() => Promise.all([browser?.close(), server?.stop()]));

async function followLinkOf(program: NodeProcess): Promise<ConsoleTab> {
  const [, link, base] = await program.printed(/((http\S+)\/console\/#token=\S+)\n/);
  const tab = await ConsoleTab.open(browser, base);
  await tab.page.goto(link);
  await tab.heading('Overview').waitFor();
  return tab;
}

it.each(['a directory', 'PostgreSQL'])(
  'leads an operator through an outage and a crash, on %s',
  async (kind) => {
    const cwd = await newDirectory();
    const url = kind === 'PostgreSQL' ? await server.createDatabase() : undefined;
    const store = url ?? { dir: 'data', reserveBytes: 0 };
    const startShop = async (port: number, orders: number): Promise<NodeProcess> => {
      const started = start(PROGRAM, { cwd, env: { SETTINGS: JSON.stringify({ store, port, orders }) } });
      await started.printed(/^ready/m);
      return started;
    };
    // An audit is slow, and a directory's screens are the same without the nodes.
    const audit = async (shown: ConsoleTab, name: string) => url && (await shown.audit(name));
    await writeFile(join(cwd, 'outage'), '');
    let shop = await startShop(0, 30);
    const tab = await followLinkOf(shop);
    const guest = await followLinkOf(start(CLI, { cwd, arguments: ['console', url ?? 'data', '--port', '0'] }));

    // `mmmq console` is another node. It learns the error and the limit of a backlog from the application.
    for (const each of [tab, guest]) {
      await each.sees(/mailer is stuck .*attempt 1.*the mail server refused order \d/);
      await each.sees('30 messages wait for a retry');
      await each.sees('indexer is 30 messages behind');
      await each.sees('Queue exports has 29 waiting jobs. The longest wait is');
      await each.sees('invoices has 30 open dead letters');
    }
    await audit(tab, 'incidents');

    await rm(join(cwd, 'outage'));
    await guest.button('Retry all now').click();
    await guest.sawToast('Retrying 30 messages now.');
    await tab.page.getByText('mailer is stuck').waitFor({ state: 'detached' });

    await tab.go('#/dead-letters');
    await tab.sees('30', tab.row('order * has no tax rate'));
    await audit(tab, 'one reason');
    await tab.button('Redrive', tab.row('order * has no tax rate')).click();
    await tab.confirm('Redrive 30 dead letters');
    await tab.sees(/^1 open/);
    await tab.sees('order 1 has no tax rate');

    // Watch mode does this at each save.
    await shop.end();
    shop = await startShop(Number(new URL(tab.page.url()).port), 0);
    await tab.page.reload();
    await tab.sees('order 1 has no tax rate');
    expect(tab.takeProblems(WHILE_DOWN)).toEqual([]);
    await tab.page.close();

    await guest.page.reload();
    await guest.sees(/indexer is (30 messages behind|stuck)/);
    await shop.end('SIGKILL');
    if (url !== undefined) {
      await server.crash();
      await guest.sees('No process of the application is running.');
    }
    await guest.sees('indexer runs on no live node, with 30 messages waiting');
    await audit(guest, 'dead node');
    expect(guest.takeProblems(WHILE_DOWN)).toEqual([]);
    await guest.page.close();
  },
  180_000,
);

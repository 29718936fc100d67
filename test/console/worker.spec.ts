import { join } from 'node:path';
import { afterEach, expect, it } from '@jest/globals';
import { chromium } from 'playwright-core';
import { OperationsModule } from '../../src/index.js';
import { brokerApplication } from '../support/broker-application.js';
import { NodeProcess } from '../support/node-process.js';
import { PostgresServer } from '../support/postgres-server.js';
import { ConsoleTab } from './console-tab.js';
import { findChromium } from './find-chromium.mjs';

const cleanUps: (() => Promise<unknown>)[] = [];
afterEach(async () => {
  for (const cleanUp of cleanUps.splice(0).toReversed()) await cleanUp();
});

it("an operator runs a worker's listener from the console of a web application, on PostgreSQL", async () => {
  const server = await PostgresServer.start();
  cleanUps.push(() => server.stop());
  const postgres = { url: await server.createDatabase(), leaseMs: 60_000 };
  const settings = { engine: 'postgres', postgres, listeners: { mailer: { maxResends: 0 } } } as const;
  // The web application starts first, so it has the role that runs redrives.
  const imports = [OperationsModule.forRoot({ guards: [{ canActivate: () => true }] })];
  const { app, url } = await brokerApplication({ broker: settings, metadata: { imports } });
  cleanUps.push(() => app.close());
  const env = { SETTINGS: JSON.stringify(settings) };
  const worker = new NodeProcess(join(import.meta.dirname, 'worker.program.mjs'), { cwd: import.meta.dirname, env });
  cleanUps.push(() => worker.end('SIGKILL'));
  const browser = await chromium.launch({ executablePath: findChromium() });
  cleanUps.push(() => browser.close());
  const publish = async (id: number): Promise<void> => {
    const body = JSON.stringify({ topic: 'order.created', content: { id } });
    const response = await fetch(`${url}/messages`, {
      method: 'POST',
      headers: { 'content-type': 'application/json' },
      body,
    });
    expect(await response.json()).toMatchObject({ acknowledgement: 'ACK' });
  };

  const tab = await ConsoleTab.open(browser, url);
  await tab.go('#/dispatchers');
  await tab.page.getByRole('link', { name: 'mailer', exact: true }).click();
  await tab.button('Pause').click();
  await tab.sawToast('Paused mailer.');
  for (const id of [1, 2]) await publish(id);
  await tab.go('#/');
  await tab.sees('mailer is paused with 2 messages waiting');

  await tab.go('#/topics/order.created');
  const position = tab.page.getByRole('group', { name: 'Listener positions' });
  await position.getByRole('link', { name: 'mailer' }).waitFor();
  expect([await tab.button('Forget').count(), worker.output]).toEqual([0, '']);

  await tab.go('#/dispatchers/mailer');
  await tab.button('Resume').click();
  await worker.printed(/mailed 2/);
  await tab.page.getByRole('link', { name: 'View dead letters' }).click();
  await tab.button('Redrive', tab.row('order.created@0')).click();
  await tab.sees('No open dead letters');
  await worker.printed(/mailed 1/);
  expect([worker.output, tab.takeProblems()]).toEqual(['mailed 2\nmailed 1\n', []]);
});

import { cp, readFile, rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { expect, it } from '@jest/globals';
import { freePort } from '../support/free-port.js';
import { nodeProcesses } from '../support/node-process.js';
import { PostgresServer } from '../support/postgres-server.js';
import { temporaryDirectories } from '../support/temporary-directory.js';
import { untilTrue } from '../support/until.js';
import { compile, link } from './installed-package.js';
import { NEST, run, TARBALL, TutorialPage } from './tutorial-page.js';

/** In the tutorial's application, not in this package. */
const BUILT_LISTENER = 'dist/order-events.listener.js';
const page = new TutorialPage('docs/start/tutorial.md');

const CLI = 'node_modules/mmmq/dist/cli/main.js';
const ON_DIRECTORY = "store: './data',";
const ON_POSTGRES = "store: process.env['DATABASE_URL'],";
/** Leaves an event in the directory that its handler has not had. */
const EMIT_ORDER_8 = `
  import { BullModule } from '@nestjs/bullmq';
  import { NestFactory } from '@nestjs/core';
  import { EventEmitter2, EventEmitterModule } from '@nestjs/event-emitter';
  import { MmmqModule } from 'mmmq';
  import { OrderEventsListener } from './${BUILT_LISTENER}';
  const app = await NestFactory.createApplicationContext({
    module: class Script {},
    imports: [
      EventEmitterModule.forRoot(),
      MmmqModule.forRoot({ work: false, jobs: true }),
      BullModule.registerQueue({ name: 'mail' }),
    ],
    providers: [OrderEventsListener],
  });
  await app.get(EventEmitter2).emitAsync('order.created', { id: 8 });
  await app.close();`;

const newDirectory = temporaryDirectories();
const start = nodeProcesses();

async function edit(path: string, old: string, replacement: string): Promise<void> {
  const text = await readFile(path, 'utf8');
  expect(text).toContain(old);
  await writeFile(path, text.replace(old, replacement));
}

/** Follows steps 1 to 4. */
async function buildShop(): Promise<string> {
  const shop = await page.createApplication(await newDirectory());
  await link(shop, '@nestjs/bullmq');
  // As the page's `npm install` would.
  const installed = page.argumentsAfter('npm install').slice(1);
  const dependencies = installed.map((name) => `"${name.replaceAll(/"|@\d+/g, '')}": "latest",`);
  await edit(join(shop, 'package.json'), '"dependencies": {', `"dependencies": {${dependencies.join('')}`);
  await run(shop, process.execPath, NEST, ...page.argumentsAfter('npx nest'));
  // Step 4 says that it keeps the generated options.
  const generated = await readFile(join(shop, 'src/app.module.ts'), 'utf8');
  const [options] = /MmmqModule\.forRoot\(.*?jobs: .*?\n {6}\},\n/s.exec(generated) ?? [generated];
  expect(page.text).toContain(options);
  await page.writeFiles(shop);
  for (const file of ['app.service.ts', 'app.controller.spec.ts']) await rm(join(shop, 'src', file));
  await edit(join(shop, 'src/main.ts'), '3000)', "3000, '127.0.0.1')");
  expect(await compile(shop)).toEqual([]);
  return shop;
}

/** Starts the shop, and signs in with the link that it prints. */
async function startShop(shop: string, env: Record<string, string> = {}) {
  const port = String(await freePort());
  const url = `http://127.0.0.1:${port}`;
  const program = start(join(shop, 'dist/main.js'), { cwd: shop, env: { ...env, PORT: port } });
  const [, token] = await program.printed(new RegExp(`${url}/mmmq/console/#token=(\\S+)\n`));
  const headers = { authorization: `Bearer ${token}` };
  const shown = async (path: string) => (await fetch(`${url}/mmmq/admin/v1/${path}`, { headers })).text();
  const job = (id: number) => shown(`queues/job?queue=mail&id=receipt-${id}`);
  const script = page.argumentsAfter('node -e').join(' ').slice(1, -1);
  return {
    program,
    url,
    shown,
    job,
    place: (id: number) => run(shop, process.execPath, '-e', script.replace(/http:.*:3000(.*)7/, `${url}$1${id}`)),
    async untilSent(id: number): Promise<void> {
      await program.printed(new RegExp(`^receipt for order ${id} was sent$`, 'm'));
      await untilTrue(async () => (await job(id)).includes('"state":"completed"'));
    },
  };
}

/** Changes only the module. The controller, the listener and the processor stay as the page has them. */
async function addTransactions(shop: string): Promise<void> {
  await cp(join(import.meta.dirname, 'tutorial-transaction.fixture.ts'), join(shop, 'src/transaction.ts'));
  const module = join(shop, 'src/app.module.ts');
  await edit(module, '@Module', "import { currentTransaction, transactionPerOrder } from './transaction.js';\n@Module");
  await edit(module, ON_DIRECTORY, `${ON_POSTGRES} currentTransaction,`);
  await edit(module, 'providers: [', 'providers: [transactionPerOrder, ');
  expect(await compile(shop)).toEqual([]);
}

it("the tutorial's commands need no POSIX shell, and name this version's tarball", async () => {
  const commands = [...page.text.matchAll(/^```sh\n(.*?)^```$/gms)].map(([, text = '']) =>
    text.replaceAll(/".*?"/g, ''),
  );
  expect(commands.join('')).not.toMatch(/[*$&|<>'#@=\\]|export|curl/);
  expect(page.argumentsAfter('npm install')[0]).toBe(TARBALL);
});

it("the tutorial's shop imports only from mmmq, BullMQ and Nest", () => {
  const packages = [...page.text.matchAll(/^import .* from '([^.].*)';$/gm)].map(([, name]) => name);
  expect(new Set(packages)).toEqual(
    new Set(['mmmq', 'bullmq', '@nestjs/bullmq', '@nestjs/common', '@nestjs/event-emitter']),
  );
});

it('the tutorial leads from "nest new" to an event and a job in the console', async () => {
  const shop = await buildShop();

  const first = await startShop(shop);
  expect(first.program.output).toContain('Mapped {/orders/:id, POST} route');
  // Nest logs each module, and each route of the console.
  const otherLines = first.program.output.split('\n').filter((line) => !/InstanceLoader|\{\/mmmq/.test(line));
  expect(otherLines.join('\n')).not.toMatch(/admin|Mmmq(?!Module\b)|StorageModule|SettingsModule/);
  expect(otherLines.length).toBeLessThan(15);
  await first.place(7);
  await first.untilSent(7);
  expect(page.text).toContain(`\`\`\`text\n${first.program.output.match(/^.*order 7.*\n/gm)?.join('')}\`\`\``);
  await first.program.end();

  const tool = start(join(shop, CLI), { cwd: shop, arguments: page.argumentsAfter('npx mmmq') });
  const [, toolUrl, toolToken] = await tool.printed(/(http:\S+)\/console\/#token=(\S+)\n/);
  const listed = await fetch(`${toolUrl}/admin/v1/queues`, { headers: { authorization: `Bearer ${toolToken}` } });
  expect(await listed.json()).toMatchObject({ items: [{ name: 'mail', counts: { completed: 1 } }] });

  const second = await startShop(shop);
  expect(await second.shown('topics/handler.orders/messages/0')).toContain('order.created');
  expect(await second.job(7)).toMatch(/^(?=.*"state":"completed")(?=.*the mail server is busy)(?=.*sent)/s);
  await second.place(8);
  await second.untilSent(8);
  expect(second.program.output).not.toContain('order 7');
  await second.program.end();
  expect(first.program.errors + second.program.errors).toBe('');
});

it('the shop moves to PostgreSQL with the command that it prints, where a rollback leaves no event', async () => {
  const shop = await buildShop();
  const onDirectory = await startShop(shop);
  await onDirectory.place(7);
  await onDirectory.untilSent(7);
  await onDirectory.program.end();
  await run(shop, process.execPath, '--input-type=module', '-e', EMIT_ORDER_8);

  const server = await PostgresServer.start();
  try {
    const env = { DATABASE_URL: await server.createDatabase() };
    await edit(join(shop, 'dist/app.module.js'), ON_DIRECTORY, ON_POSTGRES);
    const refused = start(join(shop, 'dist/main.js'), { cwd: shop, env });
    expect(await refused.ended()).toEqual({ code: 1, signal: null });
    const [, command = ''] = /"npx mmmq (migrate [^"]+)"/.exec(refused.errors) ?? [];
    expect({ command, errors: refused.errors }).toMatchObject({ command: expect.stringContaining('--database') });
    expect(refused.errors).toContain('still has topics such as handler.orders');
    // A shell reads the printed words, as the user's would.
    const migration = start(join(shop, CLI), { cwd: shop, env, under: ['sh', '-c', `exec "$0" "$1" ${command}`] });
    expect({ ...(await migration.ended()), errors: migration.errors }).toMatchObject({ code: 0 });

    const moved = await startShop(shop, env);
    await moved.untilSent(8);
    expect(await moved.job(7)).toContain('"state":"completed"');
    expect(moved.program.output).not.toContain('order 7');
    await moved.program.end();

    await addTransactions(shop);
    const { program, url, shown, place, untilSent } = await startShop(shop, env);
    expect((await fetch(`${url}/orders/13`, { method: 'POST' })).status).toBe(402);
    await place(9);
    await untilSent(9);
    expect(program.output.match(/^order \d+/gm)).toEqual(['order 9']);
    // Order 13 would have taken this offset.
    expect(JSON.parse(await shown('topics/handler.orders/messages/2')).message).toContain('{"id":9}');
    await program.end();
  } finally {
    await server.stop();
  }
});

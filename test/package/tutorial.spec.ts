import { readFile, rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { expect, it } from '@jest/globals';
import { freePort } from '../support/free-port.js';
import { nodeProcesses } from '../support/node-process.js';
import { temporaryDirectories } from '../support/temporary-directory.js';
import { untilTrue } from '../support/until.js';
import { compile, link } from './installed-package.js';
import { NEST, run, TARBALL, TutorialPage } from './tutorial-page.js';

const page = new TutorialPage('docs/start/tutorial.md');

const newDirectory = temporaryDirectories();
const start = nodeProcesses();

/** Follows steps 1 to 4. */
async function buildShop(): Promise<string> {
  const shop = await page.createApplication(await newDirectory());
  await link(shop, '@nestjs/bullmq');
  await run(shop, process.execPath, NEST, ...page.argumentsAfter('npx nest'));
  await page.writeFiles(shop);
  for (const file of ['app.service.ts', 'app.controller.spec.ts']) await rm(join(shop, 'src', file));
  const main = join(shop, 'src/main.ts');
  await writeFile(main, (await readFile(main, 'utf8')).replace('3000)', "3000, '127.0.0.1')"));
  expect(await compile(shop)).toEqual([]);
  return shop;
}

it("the tutorial's commands need no POSIX shell, and name this version's tarball", async () => {
  const commands = [...page.text.matchAll(/^```sh\n(.*?)^```$/gms)].map(([, text = '']) =>
    text.replaceAll(/".*?"/g, ''),
  );
  expect(commands.join('')).not.toMatch(/[*$&|<>'#@=\\]|export|curl/);
  expect(page.argumentsAfter('npm install')[0]).toBe(TARBALL);
});

it('the tutorial leads from "nest new" to an event and a job in the console', async () => {
  const shop = await buildShop();
  const cli = join(shop, 'node_modules/mmmq/dist/cli/main.js');
  let token = '';
  const port = String(await freePort());
  const url = `http://127.0.0.1:${port}`;
  const get = (path: string) => fetch(url + path, { headers: { authorization: `Bearer ${token}` } });
  const shown = async (path: string) => (await get(`/admin/v1/${path}`)).text();
  const job = () => shown('queues/job?queue=mail&id=receipt-7');
  const script = page.argumentsAfter('node -e').join(' ').slice(1, -1);
  const place = (id: number) => run(shop, process.execPath, '-e', script.replace(/http:.*:3000(.*)7/, `${url}$1${id}`));
  const startShop = async () => {
    const program = start(join(shop, 'dist/main.js'), { cwd: shop, env: { PORT: port } });
    [, token = ''] = await program.printed(new RegExp(`${url}/console/#token=(\\S+)\n`));
    return program;
  };

  const first = await startShop();
  expect(first.output).toContain('Mapped {/orders/:id, POST} route');
  expect(first.output).not.toMatch(/admin|Mmmq|StorageModule|SettingsModule/);
  expect(first.output.split('\n').length).toBeLessThan(25);
  await place(7);
  await first.printed(/^receipt for order 7 was sent$/m);
  expect(page.text).toContain(`\`\`\`text\n${first.output.match(/^.*order 7.*\n/gm)?.join('')}\`\`\``);
  await untilTrue(async () => (await job()).includes('"state":"completed"'));
  await first.end();

  const tool = start(cli, { cwd: shop, arguments: page.argumentsAfter('npx mmmq') });
  const [, toolUrl, toolToken] = await tool.printed(/(http:\S+)\/console\/#token=(\S+)\n/);
  const listed = await fetch(`${toolUrl}/admin/v1/queues`, { headers: { authorization: `Bearer ${toolToken}` } });
  expect(await listed.json()).toMatchObject({ items: [{ name: 'mail', counts: { completed: 1 } }] });

  const second = await startShop();
  expect(await shown('topics/order.created/messages/0')).toContain('order.created');
  expect(await job()).toMatch(/^(?=.*"state":"completed")(?=.*the mail server is busy)(?=.*sent)/s);
  await place(8);
  await second.printed(/^receipt for order 8 was sent$/m);
  expect(second.output).not.toContain('order 7');
  await second.end();
  expect(first.errors + second.errors).toBe('');
});

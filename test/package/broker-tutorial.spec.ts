import { existsSync } from 'node:fs';
import { readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { stripVTControlCharacters } from 'node:util';
import { expect, it } from '@jest/globals';
import { freePort } from '../support/free-port.js';
import { nodeProcesses } from '../support/node-process.js';
import { temporaryDirectories } from '../support/temporary-directory.js';
import { untilTrue } from '../support/until.js';
import { link } from './installed-package.js';
import { INSTALL_TIMEOUT_MS } from './nest-application.js';
import { NEST, run, TARBALL, TutorialPage } from './tutorial-page.js';

const PATH = 'docs/start/broker-tutorial.md';
/** Development dependencies of `nest new` that the page uses. This repository has the first list only. */
const LINKED = ['@nestjs/testing', '@types/supertest', 'supertest', 'typescript'];
const FROM_REGISTRY = ['vitest', 'vite-tsconfig-paths'];
const RUN_TIMEOUT_MS = 180_000;

const newDirectory = temporaryDirectories();
const start = nodeProcesses();

/** Follows the first step, and writes the page's files. */
async function createBroker(page: TutorialPage): Promise<string> {
  const parent = await newDirectory();
  const app = await page.createApplication(parent);
  for (const name of LINKED) if (!existsSync(join(app, 'node_modules', name))) await link(app, name);
  // In the application's own folder, npm would replace the linked packages.
  const { devDependencies } = JSON.parse(await readFile(join(app, 'package.json'), 'utf8'));
  const dependencies = Object.fromEntries(FROM_REGISTRY.map((name) => [name, devDependencies[name]]));
  // A peer of Vitest, which --legacy-peer-deps leaves out.
  dependencies['vite'] = '8';
  await writeFile(join(parent, 'package.json'), JSON.stringify({ private: true, dependencies }));
  await run(parent, 'npm', 'install', '--prefer-offline', '--ignore-scripts', '--no-audit', '--legacy-peer-deps');
  await page.writeFiles(app);
  return app;
}

it("the broker tutorial names this version's tarball", () => {
  expect(new TutorialPage(PATH).argumentsAfter('npm install')).toEqual([TARBALL]);
});

it(
  'the broker tutorial leads from "nest new" to a delivered message and a passing test',
  async () => {
    const ports: Record<string, number> = { 8080: await freePort(), 8081: await freePort() };
    const page = new TutorialPage(PATH, (text) => text.replaceAll(/808[01]/g, (port) => String(ports[port])));
    const cwd = await createBroker(page);

    const broker = start(NEST, { cwd, arguments: [...page.argumentsAfter('npx nest'), '--no-shell'] });
    try {
      // The Nest CLI checks the types first.
      await broker.printed(/Nest application successfully started/);
      const isListening = () => fetch(`http://127.0.0.1:${ports[8080]}`).then(Boolean, () => false);
      await untilTrue(isListening);
      const response = await run(cwd, 'sh', '-c', ['curl', ...page.argumentsAfter('curl')].join(' '));
      expect(page.text).toContain(`\`\`\`json\n${response}\n\`\`\``);
      await broker.printed(/connection refused/);

      const mailer = start(join(cwd, ...page.argumentsAfter('node')), { cwd });
      await mailer.printed(/^mailing order 7$/m);
      await mailer.end();
    } finally {
      // The Nest CLI passes SIGTERM on. The SIGKILL after each test would leave its child running.
      await broker.end();
    }

    const report = await run(cwd, 'npm', 'run', ...page.argumentsAfter('npm run'), '--', '--testTimeout=60000');
    expect(stripVTControlCharacters(report)).toMatch(/Tests +1 passed \(1\)/);
  },
  INSTALL_TIMEOUT_MS + RUN_TIMEOUT_MS,
);

import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it } from '@jest/globals';
import { REPOSITORY } from '../package/installed-package.js';
import { nodeProcesses } from '../support/node-process.js';
import { applications } from './support/applications.js';
import { run } from './support/programs.js';

const EXAMPLE = /```ts\n(.*?)```/s.exec(readFileSync(join(REPOSITORY, 'README.md'), 'utf8'))[1];
const TSC = 'tsc main.ts --module nodenext --types node --experimentalDecorators --emitDecoratorMetadata'.split(' ');

const application = applications();
const start = nodeProcesses();

it("npm runs the README's example", async () => {
  const cwd = await application.installed({ 'main.ts': EXAMPLE }, ['typescript', '@types/node']);
  await run(['npx', ...TSC], { cwd });
  expect(await start(join(cwd, 'main.js'), { cwd }).printed(/mailing order \d+/)).toContain('mailing order 7');
}, 600_000);

import { join } from 'node:path';
import { beforeAll, describe, expect, it } from '@jest/globals';
import { applications } from './support/applications.js';
import { run } from './support/programs.js';
import {
  addBareCopy,
  installFromCondaForge,
  itPassesEveryScenario,
  programText,
  SCENARIO_FILES,
  SCENARIO_TIMEOUT_MS,
} from './support/scenarios.js';

/** Neither runtime may look for an update or report a crash. */
const OFFLINE = { DENO_NO_UPDATE_CHECK: '1', DO_NOT_TRACK: '1', BUN_ENABLE_CRASH_REPORTING: '0' };
const BUN_PACKAGE = `@oven/bun-${process.platform}-${process.arch === 'arm64' ? 'aarch64' : process.arch}`;

const application = applications();
let cwd: string;

beforeAll(async () => {
  const files = { ...SCENARIO_FILES, 'closed-peer.mjs': programText('closed-peer.mjs') };
  cwd = await application.installed(files, ['bullmq@6', `${BUN_PACKAGE}@1.5`]);
  await addBareCopy(cwd);
  await installFromCondaForge(join(cwd, 'conda'), 'bun=1.3', 'deno=2.8');
}, 2 * SCENARIO_TIMEOUT_MS);

describe.each([
  ['Bun 1.3', 'conda/bin/bun', []],
  ['Bun 1.5', `node_modules/${BUN_PACKAGE}/bin/bun`, []],
  ['Deno 2.8', 'conda/bin/deno', ['run', '-A']],
])('%s', (_runtime, program, words) => {
  const outputOf = async (...command: string[]) =>
    (await run([join(cwd, program), ...words, ...command], { cwd, env: OFFLINE })).stdout;

  itPassesEveryScenario((name) => outputOf('scenarios.mjs', name));

  it.each(['client', 'owner'])(
    'closes the socket if the %s writes to a peer that is gone',
    async (side) => {
      expect(await outputOf('closed-peer.mjs', side)).toBe('closed\n');
    },
    SCENARIO_TIMEOUT_MS,
  );
});

import { readFileSync } from 'node:fs';
import { mkdir, rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { expect, it } from '@jest/globals';
import type { Files } from './applications.js';
import { findProgram, run } from './programs.js';

export const programText = (name: string) => readFileSync(join(import.meta.dirname, '../programs', name), 'utf8');

export const SCENARIO_FILES: Files = {
  'scenarios.mjs': programText('scenarios.mjs'),
  'member.mjs': programText('member.mjs'),
};

/** The scenarios of `programs/scenarios.mjs`, by what each shows. */
const SCENARIOS = {
  'runs jobs, and reads the same bytes with and without the addons': 'job',
  "excludes a second process, whichever has the lock's addon": 'lock',
  'never takes the lock from a holder that does not run': 'paused',
  'shares a directory, also while its owner is blocked and after it is killed': 'share',
  'shares topics next to jobs, also while the owner is blocked and after it is killed': 'events',
  'elects one owner among processes that start at once': 'crowd',
  'keeps a copy of a directory apart from the original': 'copy',
  'hands a directory to a broker, and takes it back': 'broker',
  'backs up a running broker, and repairs its indexes': 'repair',
  'removes segments that another program reads': 'erase',
  'keeps many jobs, with an index if the runtime has SQLite': 'index',
};

export const SCENARIO_TIMEOUT_MS = 300_000;

/** Copies an application into its folder `bare`, where neither native addon loads. */
export async function addBareCopy(app: string): Promise<void> {
  await mkdir(join(app, 'bare'));
  await run(['cp', '-al', 'node_modules', 'package.json', 'member.mjs', 'bare'], { cwd: app });
  for (const name of ['fs-native-extensions', '@node-rs/crc32']) {
    // A missing package would be found in the application above.
    const folder = join(app, 'bare/node_modules', name);
    await rm(folder, { recursive: true });
    await mkdir(folder);
    await writeFile(join(folder, 'index.js'), "throw new Error('The specified module could not be found.');");
    await writeFile(join(folder, 'package.json'), '{}');
  }
}

/** Declares a test for each scenario. @param play runs `scenarios.mjs <name>`, and returns its output */
export function itPassesEveryScenario(play: (name: string) => Promise<string>): void {
  it.each(Object.entries(SCENARIOS))(
    '%s',
    async (_title, name) => {
      expect(await play(name)).toBe('passed\n');
    },
    SCENARIO_TIMEOUT_MS,
  );
}

/** Installs conda-forge's packages into a folder. */
export async function installFromCondaForge(prefix: string, ...words: string[]): Promise<void> {
  await run([
    findProgram('micromamba', 'it from conda-forge'),
    'create',
    '-qy',
    '-p',
    prefix,
    '-c',
    'conda-forge',
    ...words,
  ]);
}

/*
 * node test/lanes/run.mjs <lane[,lane…] | all> [arguments for Jest]
 *
 * Runs lanes one after another, builds what they need once, and prints a summary. A lane that cannot run counts as a
 * failure, and the other lanes still run.
 */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { existsSync, mkdirSync, readFileSync, rmSync } from 'node:fs';
import { availableParallelism } from 'node:os';
import { dirname, join } from 'node:path';
import { LANES } from './lanes.mjs';
import { countsOf, failuresOf, NOT_RUN, summaryOf } from './results.mjs';
import { build, NEEDS, ROOT } from './setup.mjs';

/** Jest's default leaves one core idle, which is half of a small machine. The limit bounds memory and connections. */
const WORKERS = Math.min(availableParallelism(), 4);

async function runJest(name, workers, env, jestArguments) {
  const resultsFile = join(ROOT, 'reports/lanes', `${name}.json`);
  mkdirSync(dirname(resultsFile), { recursive: true });
  rmSync(resultsFile, { force: true });
  const hasWorkers = jestArguments.some((argument) => /^(-i|-w|--runInBand|--maxWorkers)/.test(argument));
  const jest = spawn(
    process.execPath,
    [
      '--experimental-vm-modules',
      'node_modules/jest/bin/jest.js',
      `--selectProjects=${name}`,
      ...(hasWorkers ? [] : [`--maxWorkers=${workers}`]),
      '--json',
      `--outputFile=${resultsFile}`,
      ...jestArguments,
    ],
    { cwd: ROOT, env: { ...process.env, ...env }, stdio: 'inherit' },
  );
  const [exitCode, signal] = await once(jest, 'exit');
  if (!existsSync(resultsFile)) throw new Error(`Jest ended with ${signal ?? exitCode} and wrote no results`);
  const results = JSON.parse(readFileSync(resultsFile, 'utf8'));
  return { ...countsOf(results, exitCode), failures: failuresOf(results, ROOT) };
}

async function runLane(name, jestArguments) {
  const { needs = [], builds = [], workers = WORKERS, engine } = LANES[name];
  const prepared = [];
  try {
    for (const need of needs) prepared.push(await NEEDS[need]());
    for (const each of builds) build(each);
    return await runJest(
      name,
      workers,
      Object.assign({ MMMQ_TEST_ENGINE: engine }, ...prepared.map(({ env }) => env)),
      jestArguments,
    );
  } catch (error) {
    return { ...NOT_RUN, problem: error.message };
  } finally {
    for (const { stop } of prepared) await stop?.();
  }
}

const [selection = '', ...jestArguments] = process.argv.slice(2);
const names = selection === 'all' ? Object.keys(LANES) : selection.split(',');
const unknown = names.find((name) => !Object.hasOwn(LANES, name));
if (unknown !== undefined) {
  console.error(`unknown lane "${unknown}"; expected all, or one of ${Object.keys(LANES).join(', ')}`);
  process.exit(2);
}

const outcomes = [];
for (const name of names) {
  const startMs = performance.now();
  const counts = await runLane(name, jestArguments);
  outcomes.push({ name, seconds: Math.round((performance.now() - startMs) / 1000), ...counts });
}
console.log(`\n${summaryOf(outcomes)}`);
process.exitCode = outcomes.some(({ failed }) => failed > 0) ? 1 : 0;

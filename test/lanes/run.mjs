/*
 * Runs lanes one after another and prints a summary. They share one build and one server of each kind. A lane that
 * cannot run counts as a failure, and the other lanes still run. selection.mjs describes the command line.
 */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { existsSync, mkdirSync, readFileSync, rmSync } from 'node:fs';
import { availableParallelism } from 'node:os';
import { dirname, join } from 'node:path';
import { build, ROOT } from '../../scripts/steps.mjs';
import { unprovenTags } from '../evidence/tags.mjs';
import { LANES } from './lanes.mjs';
import { countsOf, evidenceOutcome, failuresOf, NOT_RUN, summaryOf } from './results.mjs';
import { select, USAGE } from './selection.mjs';
import { prepare, stopServers } from './setup.mjs';

/** Jest's default leaves one core idle, which is half of a small machine. The limit bounds memory and connections. */
const WORKERS = Math.min(availableParallelism(), 4);

async function runJest(name, workers, env, jestArguments) {
  const resultsFile = join(ROOT, 'reports/lanes', `${name}.json`);
  mkdirSync(dirname(resultsFile), { recursive: true });
  rmSync(resultsFile, { force: true });
  const hasWorkers = jestArguments.some((argument) => /^(-i|-w|--runInBand|--maxWorkers)/.test(argument));
  const jest = spawn(
    env.MMMQ_TEST_LANE_NODE ?? process.execPath,
    [
      '--experimental-vm-modules',
      ...(LANES[name].nodeFlags ?? []),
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
  return { ...countsOf(results, exitCode), failures: failuresOf(results, ROOT), results };
}

async function runLane(name, jestArguments) {
  const { needs = [], builds = [], workers = WORKERS, engine } = LANES[name];
  const env = { MMMQ_TEST_ENGINE: engine };
  try {
    for (const need of needs) Object.assign(env, await prepare(need));
    for (const each of builds) build(each);
    return await runJest(name, workers, env, jestArguments);
  } catch (error) {
    return { ...NOT_RUN, problem: error.message };
  }
}

let selection;
try {
  selection = select(process.argv.slice(2), ROOT);
} catch (error) {
  console.error(`${error.message}\n${USAGE}`);
  process.exit(2);
}

console.log(`lanes: ${selection.runs.map(({ name }) => name).join(', ')}`);
const outcomes = [];
for (const { name, jestArguments } of selection.runs) {
  const startMs = performance.now();
  const counts = await runLane(name, jestArguments);
  outcomes.push({ name, seconds: Math.round((performance.now() - startMs) / 1000), ...counts });
}
await stopServers();
if (selection.isEveryTest)
  outcomes.push(evidenceOutcome(unprovenTags(outcomes.flatMap(({ results }) => results ?? []))));
console.log(`\n${summaryOf(outcomes)}`);
process.exitCode = outcomes.some(({ failed }) => failed > 0) ? 1 : 0;

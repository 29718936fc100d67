/*
 * Runs the specs of the selected lanes from one queue, and prints a summary. The lanes share one build and one server
 * of each kind. A lane that cannot run counts as a failure, and the other lanes still run. selection.mjs describes the
 * command line.
 */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { availableParallelism } from 'node:os';
import { ROOT } from '../../scripts/steps.mjs';
import { unprovenTags } from '../evidence/tags.mjs';
import { watchBusyCores } from './busy-cores.mjs';
import { PLAN_VARIABLE } from './plan.mjs';
import { folderOfCleanCommit, Reports } from './reports.mjs';
import { evidenceOutcome, jestOutcomes, laneOutcome, NOT_RUN, summaryOf } from './results.mjs';
import { select, sweepVariables, USAGE } from './selection.mjs';
import { prepareLane, stopServers } from './setup.mjs';

/** Jest's default leaves one core idle, which is half of a small machine. The limit bounds memory and connections. */
const WORKERS = Math.min(availableParallelism(), 4);
/** How many more specs may run while the others wait. */
const EXTRA_WORKERS = 2;

async function runJest(runtimes, { part, jestArguments, canContinue }, reports) {
  const hasWorkers = jestArguments.some((argument) => /^(-i|-w|--runInBand|--maxWorkers)/.test(argument));
  const plan = { runtimes, part, folder: reports.folder, extraWorkers: hasWorkers ? 0 : EXTRA_WORKERS };
  const words = ['--config=test/lanes/queue.config.mjs', ...(hasWorkers ? [] : [`--maxWorkers=${WORKERS}`])];
  if (canContinue) words.push('--passWithNoTests');
  const jest = spawn(process.execPath, ['node_modules/jest/bin/jest.js', ...words, ...jestArguments], {
    cwd: ROOT,
    env: { ...process.env, [PLAN_VARIABLE]: JSON.stringify(plan) },
    stdio: 'inherit',
  });
  // A run that is stopped still prints its summary.
  for (const signal of ['SIGINT', 'SIGTERM']) process.once(signal, () => jest.kill(signal));
  const [exitCode, signal] = await once(jest, 'exit');
  return { exitCode, signal, hasFinished: reports.hasFinished };
}

/** @returns the outcome of each lane, and of the checks of the whole run */
async function runLanes(runtimes, selection, reports) {
  const startMs = performance.now();
  const busyCores = watchBusyCores();
  const ending = await runJest(runtimes, selection, reports);
  const seconds = Math.round((performance.now() - startMs) / 1000);
  console.log(
    `\nThe specs took ${seconds} s, and kept ${busyCores().toFixed(1)} of ${availableParallelism()} cores busy.`,
  );

  const results = new Map(Object.keys(runtimes).map((name) => [name, reports.resultsOf(name)]));
  for (const [name, testResults] of results) reports.writeLaneReport(name, testResults);
  const lanes = Array.from(results, ([name, testResults]) => laneOutcome(name, testResults));
  const outcomes = [...lanes, ...jestOutcomes(ending, lanes)];
  if (selection.isEveryTest)
    outcomes.push(evidenceOutcome(unprovenTags([{ testResults: [...results.values()].flat() }])));
  return outcomes;
}

let selection;
try {
  selection = select(process.argv.slice(2), ROOT);
} catch (error) {
  console.error(`${error.message}\n${USAGE}`);
  process.exit(2);
}

console.log(`lanes: ${selection.lanes.join(', ')}`);
for (const [name, value] of Object.entries(sweepVariables(selection.part, ROOT))) {
  process.env[name] ??= value;
  console.log(`${name}=${process.env[name]}`);
}
const keptIn = selection.canContinue ? folderOfCleanCommit(ROOT) : undefined;
if (keptIn !== undefined) console.log(`Specs with a result in ${keptIn} do not run again.`);
else if (selection.canContinue) console.log('There are uncommitted changes, so a later run cannot continue this one.');
const reports = new Reports(keptIn);
reports.begin(selection.lanes, { keepsResults: keptIn !== undefined });
const runtimes = {};
const outcomes = [];
for (const name of selection.lanes) {
  try {
    runtimes[name] = await prepareLane(name);
  } catch (error) {
    console.error(`the ${name} lane cannot run: ${error.message}`);
    outcomes.push({ name, seconds: 0, ...NOT_RUN, problem: error.message });
  }
}
try {
  if (Object.keys(runtimes).length > 0) outcomes.unshift(...(await runLanes(runtimes, selection, reports)));
} finally {
  await stopServers();
}
console.log(summaryOf(outcomes));
process.exitCode = outcomes.some(({ failed }) => failed > 0) ? 1 : 0;

// The process of a worker. It runs each spec that worker-pool.mjs sends, with the variables of the spec's lane.
import { readFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import { dirname, join } from 'node:path';

const require = createRequire(import.meta.url);
/** What Jest's own workers run. The package does not export it. */
const jestWorker = require(join(dirname(require.resolve('jest-runner')), 'testWorker.js'));

/** How long the timers and sockets of the last spec may take to close. */
const CLOSE_LIMIT_MS = 2000;
/** The unit of the times in /proc, on every architecture that Node supports. */
const TICKS_PER_SECOND = 100;
/** The range of utime, stime, cutime and cstime among the fields that follow the command's name. */
const CPU_FIELDS = [11, 15];

let isSetUp = false;
/** The specs after which more was open than before. */
const suspects = [];

function replaceEnvironment(env) {
  for (const name of Object.keys(process.env)) if (!Object.hasOwn(env, name)) delete process.env[name];
  Object.assign(process.env, env);
}

/** The CPU time of this process and of its children that have ended. Node has no API for the children's. */
function cpuSeconds() {
  if (process.platform !== 'linux') return Number.NaN;
  const fields = readFileSync('/proc/self/stat', 'utf8').split(') ').at(-1).split(' ');
  return fields.slice(...CPU_FIELDS).reduce((sum, ticks) => sum + Number(ticks), 0) / TICKS_PER_SECOND;
}

async function run({ job, env, resolver }) {
  replaceEnvironment(env);
  if (!isSetUp) await jestWorker.setup({ serializableResolvers: [resolver] });
  isSetUp = true;
  const openBefore = process.getActiveResourcesInfo().length;
  const cpuBefore = cpuSeconds();
  const result = await jestWorker.worker(job);
  result.perfStats.cpuSeconds = cpuSeconds() - cpuBefore;
  if (process.getActiveResourcesInfo().length > openBefore) suspects.push(job.path);
  // The details may hold a cycle or a BigInt, which JSON cannot carry. The messages say the same.
  for (const test of result.testResults) test.failureDetails = [];
  return result;
}

process.on('message', async (request) => {
  const reply = await run(request).then(
    (result) => ({ result }),
    ({ message, stack }) => ({ error: { message, stack } }),
  );
  if (process.connected) process.send({ ...reply, heapBytes: process.memoryUsage().heapUsed });
});

process.on('disconnect', () => {
  // This timer fires only if something else keeps the process alive.
  setTimeout(() => {
    const open = process.getActiveResourcesInfo().join(', ');
    console.error(`A worker did not exit, because these are open: ${open}. Check ${suspects.join(', ')}`);
    process.exit(1);
  }, CLOSE_LIMIT_MS).unref();
});

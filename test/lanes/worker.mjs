// The process of a worker. It runs each spec that worker-pool.mjs sends, with the variables of the spec's lane.
import { createRequire } from 'node:module';
import { dirname, join } from 'node:path';

const require = createRequire(import.meta.url);
/** What Jest's own workers run. The package does not export it. */
const jestWorker = require(join(dirname(require.resolve('jest-runner')), 'testWorker.js'));

/** How long the timers and sockets of the last spec may take to close. */
const CLOSE_LIMIT_MS = 2000;

let isSetUp = false;
/** The specs after which more was open than before. */
const suspects = [];

function replaceEnvironment(env) {
  for (const name of Object.keys(process.env)) if (!Object.hasOwn(env, name)) delete process.env[name];
  Object.assign(process.env, env);
}

async function run({ job, env, resolver }) {
  replaceEnvironment(env);
  if (!isSetUp) await jestWorker.setup({ serializableResolvers: [resolver] });
  isSetUp = true;
  const openBefore = process.getActiveResourcesInfo().length;
  const result = await jestWorker.worker(job);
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

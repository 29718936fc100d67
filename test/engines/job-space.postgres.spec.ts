import { randomBytes } from 'node:crypto';
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { afterEach, expect, it, jest } from '@jest/globals';
import { BullModule, getQueueToken, Processor, WorkerHost } from '@nestjs/bullmq';
import type { Queue } from 'bullmq';
import { NodeFileSystem } from '../../src/foundation/common/file-system/index.js';
import { operatedStores, STORES } from '../support/operated-application.js';
import { untilTrue } from '../support/until.js';

const MIB = 1024 * 1024;
const JOBS = 20;

@Processor('mail')
class Mail extends WorkerHost {
  async process(): Promise<void> {}
}

const newStore = operatedStores();
afterEach(() => void jest.restoreAllMocks());

/** An application without a topic or a listener, whose finished jobs hold 2 MiB that do not compress. */
async function withFinishedJobs(kind: (typeof STORES)[number]) {
  const store = await newStore(kind);
  const node = await store.start({}, { imports: [BullModule.registerQueue({ name: 'mail' })], providers: [Mail] });
  const queue = node.app.get<Queue>(getQueueToken('mail'));
  for (let n = 0; n < JOBS; n += 1) await queue.add('welcome', randomBytes(80_000).toString('base64'));
  await untilTrue(async () => (await queue.getCompletedCount()) === JOBS);
  return { store, node };
}

it.each(STORES)('shows what finished jobs take on %s, while their application runs and after it', async (kind) => {
  const { store, node } = await withFinishedJobs(kind);
  const { journals } = await node.call('overview');
  expect(journals).toMatchObject([{ contents: 'jobs' }]);
  expect(journals[0].bytes).toBeGreaterThan(2 * MIB);
  const shown = /^Journals +[2-4](\.\d)? MiB of jobs$[^]*^Finished jobs +20 stored; removeOnComplete/m;
  expect((await store.mmmq('status')).output).toMatch(shown);
  await node.close();
  expect((await store.mmmq('status')).output).toMatch(shown);
});

it.each([
  { free: 40, severity: 'warning', exitCode: 0 },
  { free: 5, severity: 'warning', exitCode: 0 },
  { free: 32, isReserveUsed: true, severity: 'warning', exitCode: 0 },
  { free: 9, isReserveUsed: true, severity: 'error', exitCode: 1 },
  { free: 0, severity: 'error', exitCode: 1 },
])('reports $free MiB free on a directory that has only jobs, and exits with $exitCode', async (expected) => {
  const { store, node } = await withFinishedJobs('a directory');
  if (expected.isReserveUsed) await writeFile(join(store.place, '.mmmq.reserve'), '');
  jest.spyOn(NodeFileSystem.prototype, 'room').mockResolvedValue({ bytes: expected.free * MIB, files: Infinity });
  const { code, output } = await store.mmmq('status');
  const problem = `^${expected.severity} .*nearly full, with ${expected.free} MiB free. The jobs take 2 MiB`;
  expect(output).toMatch(new RegExp(`${problem}.*\n.*remove finished jobs`, 'm'));
  expect(code).toBe(expected.exitCode);
  // The application can create a topic at any time, so its own report is always an error.
  expect((await node.call('overview')).problems).toMatchObject([{ kind: 'disk', severity: 'error' }]);
});

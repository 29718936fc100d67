import { join } from 'node:path';
import { beforeEach, describe, expect, it } from '@jest/globals';
import { brokerProcesses } from '../support/broker-process.js';
import type { NodeProcessOptions } from '../support/node-process.js';
import { countSyncs, straceProblem, syncTraceCommand } from '../support/system-call-trace.js';
import { temporaryDirectories } from '../support/temporary-directory.js';
import { costsOf, operationsAt, preload, programs, publishesTo } from './support/programs.js';

/**
 * A group commit syncs a segment and its index. A bulk, a batch and a set of concurrent calls each have 64 jobs or
 * messages.
 */
const JOBS = { add: 2, concurrentAdds: 2, bulk: 2, take: 2, complete: 2, process: 2 };
const MESSAGES = { publish: 2, concurrentPublishes: 2, batch: 2 };
/** The first appends of a log always sync twice. */
const WARM_UP_APPENDS = 32;

const problem = straceProblem();
const describeTraced = problem === undefined ? describe : describe.skip;

const brokers = brokerProcesses();
const start = programs();
const newDirectory = temporaryDirectories();
const nodeArguments = preload('no-timers');
let cwd: string;
let traced: NodeProcessOptions;

beforeEach(async () => {
  cwd = await newDirectory();
  // strace cannot see file operations that Node submits through io_uring.
  traced = { cwd, nodeArguments, under: syncTraceCommand(join(cwd, 'trace')), env: { UV_USE_IO_URING: '0' } };
});

const syncs = (): Promise<number> => countSyncs(join(cwd, 'trace'));

describeTraced(`syncs${problem === undefined ? '' : ` (skipped: ${problem})`}`, () => {
  it('per publish and per job through the standalone broker', async () => {
    const broker = await brokers.start(traced);
    expect(await costsOf(publishesTo(broker.url), syncs)).toEqual(MESSAGES);
    const url = await start('operations', { queues: { url: broker.url } }, { cwd, nodeArguments });
    expect(await costsOf(operationsAt(url, Object.keys(JOBS)), syncs)).toEqual(JOBS);
  });

  it('per publish to an embedded broker', async () => {
    const url = await start('embedded', {}, traced);
    expect(await costsOf(publishesTo(url), syncs)).toEqual(MESSAGES);
  });

  it('per publish of LocalModule', async () => {
    const url = await start('operations', { local: {} }, traced);
    expect(await costsOf(operationsAt(url, Object.keys(MESSAGES)), syncs)).toEqual(MESSAGES);
  });

  it.each([
    ['publish of MmmqModule', { mmmq: {} }, MESSAGES, 1],
    [
      'publish of MmmqModule without deferIndexSync',
      { mmmq: { store: { dir: 'data', deferIndexSync: false } } },
      MESSAGES,
      2,
    ],
    ['job with deferIndexSync', { queues: { dir: 'data', deferIndexSync: true } }, JOBS, 1],
  ])('per %s', async (_, settings, usual, count) => {
    const names = Object.keys(usual);
    const operations = operationsAt(await start('operations', settings, traced), names);
    for (let done = 0; done < WARM_UP_APPENDS; done += 1) await operations[names[0]]();
    expect(await costsOf(operations, syncs)).toEqual(Object.fromEntries(names.map((name) => [name, count])));
  });

  it('per job of BullMQ on a directory', async () => {
    const url = await start('operations', { queues: { dir: 'data' } }, traced);
    expect(await costsOf(operationsAt(url, Object.keys(JOBS)), syncs)).toEqual(JOBS);
  });
});

import { beforeAll, describe, expect, it } from '@jest/globals';
import { type ReleasedSource, releasedSource } from '../queues/support/released-source.js';
import { brokerApplication } from '../support/broker-application.js';
import { nodeProcesses } from '../support/node-process.js';
import { releasesInGate } from '../support/sweep-budget.js';
import { temporaryDirectories } from '../support/temporary-directory.js';
import { JOB_ROW_RELEASES, SHARING_RELEASES } from './fixture.js';
import { GATE_PAIRS, itSharesADirectory } from './released-pairs.js';
import { expectJobsBothWays, startReleasedWorker } from './released-worker.js';

const newDirectory = temporaryDirectories();
const run = nodeProcesses();

const withJobs = releasesInGate(JOB_ROW_RELEASES);
describe.each(withJobs)("a process of release %s, next to today's code", (commit) => {
  let released: ReleasedSource;
  beforeAll(async () => {
    released = await releasedSource(commit);
  });

  it("owns a directory, and serves today's client", async () => {
    const dir = await newDirectory();
    const owner = await startReleasedWorker(run, released, { dir, warnIfEphemeral: false });
    await expectJobsBothWays(owner, { dir, serve: false });

    const verify = run(released.cli, { cwd: dir, arguments: ['verify', dir] });
    expect(await verify.ended()).toEqual({ code: 0, signal: null });
  });

  it.each(['url', 'dir'])("is a client of today's broker, through { %s }", async (kind) => {
    const dir = await newDirectory();
    const { app, url } = await brokerApplication({ broker: { storage: { rootDir: dir }, queues: { serve: true } } });
    try {
      const options = kind === 'url' ? { url } : { dir, serve: false, warnIfEphemeral: false };
      await expectJobsBothWays(await startReleasedWorker(run, released, options), { url });
    } finally {
      await app.close();
    }
  });

  it("is a broker, and serves today's client", async () => {
    const broker = run(released.main, { cwd: await newDirectory(), env: { SERVER_PORT: '0' } });
    const [, url = ''] = await broker.printed(/ready on (http:\/\/[\d.:]+)/);
    await expectJobsBothWays(await startReleasedWorker(run, released, { url }), { url });
  });
});

// test/queues/released-pairs.spec.ts has the other pairs.
const sharing = releasesInGate(SHARING_RELEASES);
describe.each(sharing)("a process of release %s and one of today's on a directory", (commit) => {
  itSharesADirectory(commit, GATE_PAIRS, run, newDirectory);
});

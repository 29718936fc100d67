import { mkdtemp, rm } from 'node:fs/promises';
import { resolve } from 'node:path';
import { afterAll, describe, expect, it } from '@jest/globals';
import { type NodeProcess, nodeProcesses } from '../support/node-process.js';
import { shops } from '../support/shop.js';

const onLinux = process.platform === 'linux' ? describe : describe.skip;
const { shop } = shops();
const start = nodeProcesses();
const created: string[] = [];
afterAll(() => Promise.all(created.map((dir) => rm(dir, { recursive: true }))));

async function inMemory(): Promise<string> {
  created.push(await mkdtemp('/dev/shm/mmmq-test-'));
  return created.at(-1) as string;
}

async function warningsOf(program: NodeProcess): Promise<string[]> {
  await program.end();
  return (program.output + program.errors).match(/the data directory .* will not survive a deploy.*/g) ?? [];
}

onLinux('a data directory on a tmpfs', () => {
  it.each([
    ['only queues', 'warnIfEphemeral of the connection'],
    ['LocalModule', 'storage.warnIfEphemeral'],
    ['BrokerModule', 'storage.warnIfEphemeral'],
  ])('gets one warning in an application with %s, unless that is off', async (kind, option) => {
    const dir = await inMemory();
    expect(await warningsOf(await shop({ kind, dir }))).toEqual([expect.stringMatching(`${dir} .*tmpfs.*${option}`)]);
    expect(await warningsOf(await shop({ kind, dir, more: { warnIfEphemeral: false } }))).toEqual([]);
  });

  it.each([
    [{}, 1],
    [{ MMMQ_BROKER_STORAGE_WARN_IF_EPHEMERAL: 'false' }, 0],
  ])('gets, in the standalone broker with %j, %i warnings', async (env, count) => {
    const options = { cwd: await inMemory(), arguments: ['start', '--port', '0'], env };
    const broker = start(resolve('dist/cli/main.js'), options);
    await broker.printed(/mmmq is ready/);
    expect(await warningsOf(broker)).toHaveLength(count);
  });
});

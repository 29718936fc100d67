import { execFileSync } from 'node:child_process';
import { existsSync, readFileSync } from 'node:fs';
import { writeFile } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { describe, expect, it } from '@jest/globals';
import { Admin } from '@platformatic/kafka';
import { nodeProcesses, type NodeProcess } from '../support/node-process.js';
import { temporaryDirectories } from '../support/temporary-directory.js';
import { until } from '../support/until.js';
import { findPorts } from './node-ports.js';

const PROGRAM = join(import.meta.dirname, 'dist/main.js');

const start = nodeProcesses();
const temporaryDirectory = temporaryDirectories();

/** The environment variables that the program needs. */
const env = Object.fromEntries(
  ['HOME', 'JAVA_HOME', 'MMMQ_KAFKA_CONTAINER', 'MMMQ_KAFKA_LIBS'].flatMap((name) => {
    const value = process.env[name];
    return value === undefined ? [] : [[name, value]];
  }),
);

/** Returns the PIDs of processes whose command line contains the directory. */
function processesIn(directory: string): number[] {
  const all = execFileSync('ps', ['-A', '-ww', '-o', 'pid=,args='], { encoding: 'utf8', maxBuffer: 1 << 26 });
  return all
    .split('\n')
    .filter((line) => line.includes(directory))
    .map((line) => Number.parseInt(line, 10));
}

/** Starts the program with one secure node, and derives its directory from the printed CA file path. */
async function startSecure(): Promise<{
  readonly kafka: NodeProcess;
  readonly directory: string;
  readonly port: number;
}> {
  const [ports] = await findPorts(1, false);
  const port = ports?.clients ?? 0;
  const kafka = start(PROGRAM, {
    cwd: await temporaryDirectory(),
    env,
    arguments: ['--secure', '--topic', 'orders:3', '--port', `${port}`],
  });
  await kafka.printed(/Press Ctrl-C to stop/);
  const directory = dirname(/^CA file +(.+)$/m.exec(kafka.output)?.[1] ?? '');
  expect(processesIn(directory)).not.toEqual([]);
  return { kafka, directory, port };
}

describe('npm run kafka', () => {
  it('starts the cluster it prints, and removes everything after Ctrl-C', async () => {
    const { kafka, directory, port } = await startSecure();
    const password = /^password +(.+)$/m.exec(kafka.output)?.[1] ?? '';
    const admin = new Admin({
      clientId: 'spec',
      bootstrapBrokers: [`127.0.0.1:${port}`],
      sasl: { mechanism: 'SCRAM-SHA-512', username: 'admin', password },
      tls: { ca: readFileSync(join(directory, 'ca.crt')) },
    });
    const metadata = await admin.metadata({ topics: ['orders'] });
    await admin.close();
    expect(metadata.topics.get('orders')?.partitionsCount).toBe(3);
    expect(kafka.output).toContain(`cluster id         ${metadata.id}\n`);
    expect(await kafka.end('SIGINT')).toEqual({ code: 0, signal: null });
    expect(existsSync(directory)).toBe(false);
    expect(processesIn(directory)).toEqual([]);
  });

  it('leaves nothing behind when it is killed', async () => {
    const { kafka, directory } = await startSecure();
    // A running node exits by itself when its directory is removed. A paused one exits only if it is killed.
    for (const pid of processesIn(`${directory}/node-`)) process.kill(pid, 'SIGSTOP');
    await kafka.end('SIGKILL');
    await until(() => !existsSync(directory) && processesIn(directory).length === 0);
  });

  it('falls back to a container engine if Java is missing', async () => {
    const directory = await temporaryDirectory();
    const engine = '#!/bin/sh\n[ "$1" != run ] || { echo "asked to $*"; exit 1; }\n';
    await writeFile(join(directory, 'docker'), engine, { mode: 0o755 });
    const kafka = start(PROGRAM, {
      cwd: directory,
      env: { PATH: `${directory}:${process.env['PATH']}`, JAVA_HOME: '/nowhere' },
    });
    expect(await kafka.ended()).toEqual({ code: 1, signal: null });
    expect(kafka.errors).toMatch(/asked to run .* docker\.io\/apache\/kafka:4\./);
  });

  it('reports missing prerequisites', async () => {
    const kafka = start(PROGRAM, { cwd: await temporaryDirectory(), env: { PATH: '/nowhere' } });
    expect(await kafka.ended()).toEqual({ code: 1, signal: null });
    expect(kafka.errors).toContain('install Java 25 or newer');
  });
});

import { existsSync } from 'node:fs';
import { cp, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { beforeAll, describe, expect, it } from '@jest/globals';
import { build } from 'esbuild';
import { rolldown } from 'rolldown';
import { freePort } from '../support/free-port.js';
import { type NodeProcess, nodeProcesses } from '../support/node-process.js';
import { applications } from './support/applications.js';
import { run } from './support/programs.js';

const TIMEOUT_MS = 600_000;

const ROUTE = `
  import { Queue } from 'bullmq';
  import { mmmqConnection } from 'mmmq/bullmq';
  const queue = new Queue('mail', { connection: mmmqConnection({ dir: process.env.JOBS ?? 'data' }) });
  export async function POST() {
    return Response.json((await queue.add('welcome', { to: 'ann' })).id);
  }`;

const WORKER = `
  import { Worker } from 'bullmq';
  import { mmmqConnection } from 'mmmq/bullmq';
  const connection = mmmqConnection({ dir: process.env.JOBS });
  new Worker('mail', async (job) => console.log('mailed', job.id, job.data.to), { connection })
    .waitUntilReady().then(() => console.log('ready'));`;

const WHOLE_PROGRAM = `${WORKER}
  import { Queue } from 'bullmq';
  void new Queue('mail', { connection }).add('welcome', { to: 'ann' });`;

const application = applications();
const start = nodeProcesses();

describe('Next.js, with a route that adds a job and no setting for mmmq', () => {
  let cwd: string;
  const next = () => join(cwd, 'node_modules/next/dist/bin/next');

  beforeAll(async () => {
    const files = {
      'app/jobs/route.js': ROUTE,
      'worker.js': WORKER,
      'next.config.js': 'export default { output: process.env.OUTPUT };',
    };
    cwd = await application.installed(files, ['next@16', 'react', 'react-dom', 'bullmq@6']);
  }, TIMEOUT_MS);

  async function buildWith(words: string[], output?: string): Promise<string> {
    await rm(join(cwd, '.next'), { recursive: true, force: true });
    const env = { NEXT_TELEMETRY_DISABLED: '1', OUTPUT: output };
    const { stdout, stderr } = await run([process.execPath, next(), 'build', ...words], { cwd, env });
    return stdout + stderr;
  }

  /** Adds a job through the server, and runs it in another process. */
  async function serve(script: string, words: string[] = []): Promise<NodeProcess> {
    const [port, jobs] = [await freePort(), join(await application.empty(), 'data')];
    const env = { NEXT_TELEMETRY_DISABLED: '1', PORT: String(port), HOSTNAME: '127.0.0.1', JOBS: jobs };
    const server = start(script, { cwd, env, arguments: words });
    await server.printed(/Ready in/);
    expect(await (await fetch(`http://127.0.0.1:${port}/jobs`, { method: 'POST' })).json()).toBe('1');
    await start(join(cwd, 'worker.js'), { cwd, env }).printed(/mailed 1 ann/);
    return server;
  }

  /** A deployment has none of the project's other files. */
  async function deployed(): Promise<string> {
    const dir = await application.empty();
    await cp(join(cwd, '.next/standalone'), dir, { recursive: true, verbatimSymlinks: true });
    expect(existsSync(join(dir, 'data'))).toBe(false);
    return join(dir, 'server.js');
  }

  it.each([
    ['Turbopack', []],
    ['webpack', ['--webpack']],
  ])(
    'builds with %s and runs',
    async (_bundler, words) => {
      expect(await buildWith(words)).not.toContain('mmmq/');
      expect((await serve(next(), ['start', '-H', '127.0.0.1'])).errors).toBe('');
    },
    TIMEOUT_MS,
  );

  it(
    "runs Turbopack's standalone output, with the owner's thread, after a build beside a directory in use",
    async () => {
      const env = { JOBS: join(cwd, 'data') };
      await start(join(cwd, 'worker.js'), { cwd, env }).printed(/ready/);
      expect(await buildWith([], 'standalone')).not.toMatch(/warning/i);
      expect((await serve(await deployed())).errors).toBe('');
    },
    TIMEOUT_MS,
  );

  it(
    "runs webpack's standalone output",
    async () => {
      await buildWith(['--webpack'], 'standalone');
      await serve(await deployed());
    },
    TIMEOUT_MS,
  );
});

describe('a bundle that runs without node_modules', () => {
  const BUNDLERS = {
    esbuild: (input: string, file: string) =>
      build({ entryPoints: [input], outfile: file, bundle: true, platform: 'node', logLevel: 'silent' }),
    rolldown: async (input: string, file: string) =>
      (await rolldown({ input, platform: 'node', logLevel: 'silent' })).write({
        file,
        format: 'cjs',
        codeSplitting: false,
      }),
  };

  it.each(Object.entries(BUNDLERS))(
    'is built by %s with no setting, and runs a job',
    async (_name, bundle) => {
      const [source, cwd] = [await application.linked({ 'main.js': WHOLE_PROGRAM }), await application.empty()];
      await bundle(join(source, 'main.js'), join(cwd, 'main.cjs'));
      const program = start(join(cwd, 'main.cjs'), { cwd, env: { JOBS: 'data' } });
      await program.printed(/mailed 1 ann/);
      expect(program.errors).toBe('');
    },
    TIMEOUT_MS,
  );
});

import { execFileSync, spawn } from 'node:child_process';
import { once } from 'node:events';
import { existsSync } from 'node:fs';
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { Command, InvalidArgumentError } from 'commander';
import { releasedSource } from '../../queues/support/released-source.js';
import { PostgresServer } from '../../support/postgres-server.js';
import { environmentFor } from './environment.js';

const DIFFERENT = 1;
const WRONG_USAGE = 2;

function seconds(text: string): number {
  if (Number(text) > 0) return Number(text);
  throw new InvalidArgumentError('It must be a positive number.');
}

/** A branch moves, so only its commit can name a compiled copy. */
function commitOf(name: string): string {
  try {
    const words = ['rev-parse', '--verify', '--quiet', '--short=8', `${name}^{commit}`];
    return execFileSync('git', words, { encoding: 'utf8' }).trim();
  } catch {
    throw new InvalidArgumentError('This clone has no such commit. docs/upgrading.md lists that of each release.');
  }
}

function programOf(path: string): string {
  // npm runs a script in the root of the clone.
  const program = resolve(process.env['INIT_CWD'] ?? '.', path);
  if (existsSync(program)) return program;
  throw new InvalidArgumentError('There is no such file.');
}

const command = new Command('npm run compare --')
  .description('Runs a program on an earlier commit and on the working tree, and compares its output and exit code.')
  .argument('<commit>', 'the earlier commit', commitOf)
  .argument('<program>', 'an ES module in JavaScript or TypeScript that imports mmmq', programOf)
  .argument('[arguments...]', 'for the program')
  .option('--postgres', 'give each run an empty database in DATABASE_URL')
  .option('--timeout <seconds>', 'kill a run after this time', seconds, 60)
  .exitOverride(({ exitCode }) => process.exit(exitCode === 0 ? 0 : WRONG_USAGE))
  .parse();
const [commit, program, words] = command.processedArgs;
const { postgres, timeout } = command.opts();

let stopRun = (): void => undefined;
let isInterrupted = false;
for (const signal of ['SIGINT', 'SIGTERM', 'SIGHUP'])
  process.on(signal, () => {
    isInterrupted = true;
    stopRun();
  });

/** @returns the standard output, and how the program has ended */
async function runOn(title: string, root: string, server: PostgresServer | undefined): Promise<string> {
  const cwd = await mkdtemp(join(tmpdir(), 'mmmq-compare-'));
  const env = { ...process.env, ...environmentFor(root) };
  if (server !== undefined) env['DATABASE_URL'] = await server.createDatabase();
  console.log(`--- ${title}`);
  // In a process group of its own, so that the processes that it starts end with it.
  const child = spawn(process.execPath, [program, ...words], {
    cwd,
    env,
    detached: true,
    stdio: ['ignore', 'pipe', 'inherit'],
  });
  stopRun = () => {
    try {
      process.kill(-child.pid, 'SIGKILL');
    } catch {
      // All of them have ended.
    }
  };
  let output = '';
  child.stdout.setEncoding('utf8').on('data', (text: string) => {
    output += text;
    process.stdout.write(text);
  });
  let hasTimedOut = false;
  const timer = setTimeout(() => {
    hasTimedOut = true;
    stopRun();
  }, timeout * 1000);
  const [code, signal] = await once(child.on('exit', stopRun), 'close');
  clearTimeout(timer);
  await rm(cwd, { recursive: true, force: true });
  const end = hasTimedOut ? `still running after ${timeout} s` : `ended with ${signal ?? `code ${code}`}`;
  console.log(`(${end})`);
  return `${output}\n${end}`;
}

const sides = { [commit]: (await releasedSource(commit)).root, 'working tree': resolve('dist') };
const server = postgres ? await PostgresServer.start() : undefined;
const results: string[] = [];
try {
  for (const [title, root] of Object.entries(sides)) if (!isInterrupted) results.push(await runOn(title, root, server));
} finally {
  await server?.stop();
}
const isSame = !isInterrupted && results[0] === results[1];
if (!isInterrupted) console.log(isSame ? '--- the results are the same' : '--- the results differ');
process.exitCode = isSame ? 0 : DIFFERENT;

import { resolve } from 'node:path';
import type { Command } from 'commander';
import {
  CommandError,
  type GuestTarget,
  SCHEMA_OPTION,
  serveTarget,
  suggester,
  type Surroundings,
  targetOf,
} from './admin/index.js';
import { formatLines } from './format-lines.js';
import { port } from './start.command.js';

/** SIGHUP means that the terminal was closed. */
const STOP_SIGNALS = ['SIGINT', 'SIGTERM', 'SIGHUP'] as const;

interface Options extends GuestTarget {
  readonly port?: string;
}

export function addConsoleCommand(program: Command, surroundings: Surroundings): void {
  program
    .command('console')
    .description('open the web console on the topics and jobs of a running or stopped application, on loopback')
    .argument('[target]', 'a data directory or a PostgreSQL URL (default: ./data)')
    .option('--dir <dir>', 'a data directory as the target')
    .option('--database [url]', 'a PostgreSQL URL as the target (without a value: DATABASE_URL)')
    .option(...SCHEMA_OPTION)
    .option('-p, --port <port>', 'the port to listen on (default: a free one)', port)
    .action((given: string | undefined, _, command: Command) => runConsole(given, command, surroundings));
}

async function runConsole(given: string | undefined, command: Command, surroundings: Surroundings): Promise<void> {
  const options = command.opts<Options>();
  const named = [given, options.dir, options.database].filter((each) => each !== undefined);
  if (named.length > 1) throw new CommandError('give only one of a target, --dir and --database');
  const print = (...lines: string[]): Promise<unknown> => surroundings.terminal.print(formatLines(lines));
  const target = { ...options, ...((options.dir ?? options.database) === undefined && targetOf(given ?? './data')) };
  const served = await serveTarget(target, surroundings, {
    purpose: 'console',
    // The operator may paste a command into a terminal in another folder.
    suggest: suggester(command, surroundings.shell, { ...target, dir: target.dir && resolve(target.dir) }),
    port: Number(options.port ?? 0),
    onAction: (act, subject) => void print(`${new Date().toISOString()} ${act} ${subject}`).catch(() => undefined),
  });
  const { promise: stopped, resolve: stop } = Promise.withResolvers<unknown>();
  for (const signal of STOP_SIGNALS) process.on(signal, stop);
  try {
    await print(
      `The console shows ${served.description}.`,
      ...(served.readOnlyReason === undefined ? [] : [`It only reads, because ${served.readOnlyReason}.`]),
      'This link signs you in until you press Ctrl-C:',
      '',
      `  ${served.link.to(`${served.url}/console/`)}`,
      '',
    );
    await stopped;
  } finally {
    // A second signal then ends the process, which loses nothing.
    for (const signal of STOP_SIGNALS) process.off(signal, stop);
    await served.close();
  }
}

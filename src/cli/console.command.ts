import type { Command } from 'commander';
import { CommandError, SCHEMA_OPTION, serveJobs, type Surroundings, targetOf } from './admin/index.js';
import { formatLines } from './format-lines.js';
import { port } from './start.command.js';

/** SIGHUP means that the terminal was closed. */
const STOP_SIGNALS = ['SIGINT', 'SIGTERM', 'SIGHUP'] as const;

interface Options {
  readonly database?: string | true;
  readonly schema?: string;
  readonly port?: string;
}

export function addConsoleCommand(program: Command, surroundings: Surroundings): void {
  program
    .command('console')
    .description('open the web console on the jobs of a running or stopped application, on loopback')
    .argument('[target]', 'a data directory or a PostgreSQL URL (default: ./data)')
    .option('--database [url]', 'a PostgreSQL URL as the target (without a value: DATABASE_URL)')
    .option(...SCHEMA_OPTION)
    .option('-p, --port <port>', 'the port to listen on (default: a free one)', port)
    .action((given: string | undefined, options: Options) => runConsole(given, options, surroundings));
}

async function runConsole(given: string | undefined, options: Options, surroundings: Surroundings): Promise<void> {
  const { database, schema } = options;
  if (given !== undefined && database !== undefined) throw new CommandError('give a target or --database, not both');
  const print = (...lines: string[]): Promise<unknown> => surroundings.terminal.print(formatLines(lines));
  const target = { ...(database === undefined ? targetOf(given ?? './data') : { database }), schema };
  const served = await serveJobs(target, surroundings, {
    port: Number(options.port ?? 0),
    onAction: (act, queue) => void print(`${new Date().toISOString()} ${act} ${queue}`).catch(() => undefined),
  });
  // Ctrl-Z would freeze the process while it holds the directory, and the application could then not start.
  const suspend = (): void => void served.release().then(() => process.kill(process.pid, 'SIGSTOP'));
  let stop!: () => void;
  const stopped = new Promise<void>((resolve) => (stop = resolve));
  for (const signal of STOP_SIGNALS) process.on(signal, stop);
  process.on('SIGTSTP', suspend);
  try {
    await print(
      `The console shows the jobs in ${served.description}. This link signs you in until you press Ctrl-C:`,
      '',
      `  ${served.link.to(`${served.url}/console/`)}`,
      '',
    );
    await stopped;
  } finally {
    // A second signal then ends the process, which loses nothing.
    for (const signal of STOP_SIGNALS) process.off(signal, stop);
    await served.close();
    process.off('SIGTSTP', suspend);
  }
}

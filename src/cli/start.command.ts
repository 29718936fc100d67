import { Command, InvalidArgumentError, Option } from 'commander';
import { enlargeThreadPool } from '../server/thread-pool.js';
import { ExitCode } from './exit-code.js';

const MAX_PORT = 65_535;

/** Each flag sets a variable, so it outranks every other source and the broker validates it like any setting. */
const VARIABLES = {
  config: 'MMMQ_CONFIG_FILE',
  port: 'SERVER_PORT',
  adminPort: 'MMMQ_ADMIN_PORT',
  dataDir: 'MMMQ_BROKER_STORAGE_ROOT_DIR',
  singleProcess: 'MMMQ_BROKER_STORAGE_SINGLE_PROCESS',
  dir: 'MMMQ_BROKER_STORAGE_ROOT_DIR',
  database: 'MMMQ_BROKER_POSTGRES_URL',
  schema: 'MMMQ_BROKER_POSTGRES_SCHEMA',
} as const;

type StartOptions = Partial<Record<keyof typeof VARIABLES, string | true>>;

/** `mmmq start`. The broker is loaded only when the command runs. */
export function startCommand(): Command {
  return new Command('start')
    .description('run the broker until SIGTERM or SIGINT; needs no settings file')
    .option('-c, --config <file>', 'the settings file (default: config/mmmq.yaml, if it exists)', path)
    .option('-p, --port <port>', 'the port to listen on; 0 picks a free one (default: 8080)', port)
    .option('--admin-port <port>', 'the port of the admin API, the console and the metrics (default: none)', port)
    .option('-d, --data-dir <dir>', 'the data directory (default: ./data)', path)
    .option('--single-process', 'accept a mount without a lock between machines; nothing else may use the directory')
    .addOption(new Option('--dir <dir>', 'the same as --data-dir').argParser(path).conflicts('dataDir'))
    .addOption(
      new Option('--database [url]', 'store everything in PostgreSQL (without a value: DATABASE_URL)')
        .preset('')
        .argParser(database),
    )
    .option('--schema <name>', 'the schema in PostgreSQL (default: mmmq_broker)')
    .action(start);
}

/** Runs `mmmq start` without the other commands. Once the arguments are valid, the broker decides the exit code. */
export async function runStartCommand(args: readonly string[]): Promise<void> {
  await startCommand()
    .name('mmmq start')
    .exitOverride(({ exitCode }) => process.exit(exitCode === 0 ? ExitCode.OK : ExitCode.FAILED))
    .parseAsync(args, { from: 'user' });
}

async function start(options: StartOptions): Promise<void> {
  for (const [flag, variable] of Object.entries(VARIABLES)) {
    const value = options[flag as keyof StartOptions];
    if (value !== undefined) process.env[variable] = String(value);
  }
  if (options.database !== undefined) process.env['MMMQ_BROKER_ENGINE'] = 'postgres';
  enlargeThreadPool();
  await import('../main.js');
}

export function port(text: string): string {
  if (!/^\d+$/.test(text) || Number(text) > MAX_PORT)
    throw new InvalidArgumentError(`a port must be an integer from 0 to ${MAX_PORT}.`);
  return String(Number(text));
}

function database(text: string): string {
  const url = text || process.env['DATABASE_URL'];
  if (!url) throw new InvalidArgumentError('pass a PostgreSQL URL, or set DATABASE_URL.');
  return url;
}

/** An unset shell variable leaves an empty argument, or makes the next flag the argument. */
function path(text: string): string {
  if (text.trim() === '' || text.startsWith('-'))
    throw new InvalidArgumentError('a path must not be blank or start with "-"; write ./-name for such a name.');
  return text;
}

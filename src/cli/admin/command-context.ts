import type { Command } from 'commander';
import { ExitCode } from '../exit-code.js';
import { escapeControls } from '../format-lines.js';
import { type Address, addressOf, type AddressOptions, ADMIN_PORT, type Port } from './address.js';
import { time } from './arguments.js';
import { BrokerClient } from './broker.client.js';
import { CommandError } from './command.error.js';
import { type JobTarget, SCHEMA_OPTION, type ServedJobs, serveJobs, type Surroundings } from './job-target.js';
import { Output } from './output.js';
import type { Shell } from './shell.js';

interface CommonOptions extends AddressOptions {
  readonly json?: boolean;
  readonly yes?: boolean;
}

/** What a running command works with. */
export interface Context<Options = object> {
  readonly client: BrokerClient;
  readonly output: Output;
  readonly shell: Shell;
  readonly options: Options & CommonOptions;
}

export const YES = ['-y, --yes', 'do not ask for confirmation; required without a terminal'] as const;

/** Gives the commands that call a broker their common options and their context. */
export class Commands {
  /** @param areForQueues whether the commands also work without a broker, on a data directory or PostgreSQL */
  constructor(
    private readonly surroundings: Surroundings,
    private readonly setExitCode: (outcome: ExitCode) => void,
    private readonly areForQueues: boolean = false,
  ) {}

  /** Parses the value of an option that is a time. */
  readonly time = (text: string): number => time(text, this.surroundings.shell.clock.now());

  /**
   * Completes a command's definition.
   * @param run receives the command's arguments after the context
   */
  define<Options, Arguments extends unknown[]>(
    command: Command,
    run: (context: Context<Options>, ...args: Arguments) => Promise<ExitCode | void>,
    portOf: (options: Partial<Options>) => Port = () => ADMIN_PORT,
  ): void {
    const { terminal, shell } = this.surroundings;
    const { name, variable, defaultUrl } = portOf({});
    command
      .option('--json', 'print JSON for programs')
      .optionsGroup('Connection:')
      .option('--url <url>', `the ${name}, with any path prefix (default: ${variable} or ${defaultUrl})`)
      .option('--token-file <file>', 'a file that holds the token (default: MMMQ_TOKEN or MMMQ_TOKEN_FILE)')
      .option('--ca-file <file>', "the PEM certificates to trust instead of Node's own");
    if (this.areForQueues)
      command
        .optionsGroup('Without a broker:')
        .option('--dir <dir>', "a running or stopped application's data directory")
        .option('--database [url]', 'a PostgreSQL connection URL (without a value: DATABASE_URL)')
        .option(...SCHEMA_OPTION);
    command.action(async () => {
      const options = command.opts() as Options & CommonOptions;
      const served = this.areForQueues ? await this.serve(options) : undefined;
      const address =
        served === undefined ? await addressOf(this.portFor(portOf(options)), options, shell) : addressAt(served);
      const client = await BrokerClient.of(address);
      const output = new Output(terminal, shell, options.json === true);
      try {
        const exitCode = await run({ client, output, shell, options }, ...(command.processedArgs as Arguments));
        this.setExitCode(exitCode ?? ExitCode.OK);
      } finally {
        shell.bar.hide();
        await client.close();
        await served?.close();
      }
    });
  }

  private portFor(port: Port): Port {
    return this.areForQueues ? { ...port, remedy: `without a broker, pass --dir or --database; ${port.remedy}` } : port;
  }

  /** @returns undefined if the options name a broker */
  private async serve(options: AddressOptions & JobTarget): Promise<ServedJobs | undefined> {
    const { url, dir, database, schema } = options;
    if ([url, dir, database].filter((target) => target !== undefined).length > 1)
      throw new CommandError('give only one of --url, --dir and --database');
    if (dir !== undefined || database !== undefined) return serveJobs(options, this.surroundings);
    if (schema !== undefined) throw new CommandError('--schema applies only with --database');
    if (url?.startsWith('postgres') === true) throw new CommandError('pass a PostgreSQL URL with --database');
    return undefined;
  }
}

function addressAt({ url, link }: ServedJobs): Address {
  return { port: ADMIN_PORT, url, token: link.token, ca: undefined };
}

/**
 * Returns only if the operator agrees to a destructive action.
 * @param describe says what would be lost, as a sentence without its full stop; not called with `--yes`
 */
export async function confirm({ shell, options }: Context, describe: () => Promise<string>): Promise<void> {
  if (options.yes === true) return;
  const effect = await describe();
  if (!shell.isInteractive) throw new CommandError(`${effect}. Add --yes to confirm.`);
  const answer = await shell.ask(`${escapeControls(effect)}. Continue? [y/N] `);
  if (!/^y(?:es)?$/i.test(answer.trim())) throw new CommandError('nothing was changed', ExitCode.FINDINGS);
}

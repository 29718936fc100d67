import type { Command } from 'commander';
import { ExitCode } from '../exit-code.js';
import { escapeControls } from '../format-lines.js';
import type { Terminal } from '../terminal.js';
import { addressOf, type AddressOptions, ADMIN_PORT, type Port } from './address.js';
import { time } from './arguments.js';
import { BrokerClient } from './broker.client.js';
import { CommandError } from './command.error.js';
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
  constructor(
    private readonly terminal: Terminal,
    private readonly shell: Shell,
    private readonly setExitCode: (outcome: ExitCode) => void,
  ) {}

  /** Parses the value of an option that is a time. */
  readonly time = (text: string): number => time(text, this.shell.clock.now());

  /**
   * Completes a command's definition.
   * @param run receives the command's arguments after the context
   */
  define<Options, Arguments extends unknown[]>(
    command: Command,
    run: (context: Context<Options>, ...args: Arguments) => Promise<ExitCode | void>,
    portOf: (options: Partial<Options>) => Port = () => ADMIN_PORT,
  ): void {
    const { terminal, shell } = this;
    const { name, variable, defaultUrl } = portOf({});
    command
      .option('--json', 'print JSON for programs')
      .optionsGroup('Connection:')
      .option('--url <url>', `the ${name}, with any path prefix (default: ${variable} or ${defaultUrl})`)
      .option('--token-file <file>', 'a file that holds the token (default: MMMQ_TOKEN or MMMQ_TOKEN_FILE)')
      .option('--ca-file <file>', "the PEM certificates to trust instead of Node's own")
      .action(async () => {
        const options = command.opts() as Options & CommonOptions;
        const client = await BrokerClient.of(await addressOf(portOf(options), options, shell));
        const output = new Output(terminal, shell, options.json === true);
        try {
          const exitCode = await run({ client, output, shell, options }, ...(command.processedArgs as Arguments));
          this.setExitCode(exitCode ?? ExitCode.OK);
        } finally {
          shell.bar.hide();
          await client.close();
        }
      });
  }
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

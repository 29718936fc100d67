import type { Command } from 'commander';

/** Lets `--dir` stand for the command's first argument, as it names the data directory in the other commands. */
export function withDirOption(command: Command): void {
  command.option('--dir <dir>', 'the data directory, instead of the first argument');
  const parseOptions = command.parseOptions.bind(command);
  command.parseOptions = (words) => {
    const parsed = parseOptions(words);
    const { dir } = command.opts<{ dir?: string }>();
    return dir === undefined ? parsed : { ...parsed, operands: [dir, ...parsed.operands] };
  };
}

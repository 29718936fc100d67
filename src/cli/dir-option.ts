import type { Command } from 'commander';

/** Lets `--dir` stand for the first argument of each command that takes the data directory there. */
export function addDirOptions(program: Command): void {
  const commands = program.commands.filter(({ registeredArguments }) => registeredArguments[0]?.name() === 'dir');
  for (const command of commands) command.option('--dir <dir>', 'the data directory, instead of the first argument');
  // Commander checks for missing arguments before any hook runs.
  const parseOptions = program.parseOptions.bind(program);
  program.parseOptions = (words) => {
    const [name = '', ...rest] = words;
    const dir = commands.some((command) => command.name() === name) ? dirIn(rest) : undefined;
    return parseOptions(dir === undefined ? words : [name, dir, ...rest]);
  };
}

function dirIn(words: readonly string[]): string | undefined {
  for (const [index, word] of words.entries()) {
    if (word === '--') break;
    if (word === '--dir') return words[index + 1];
    if (word.startsWith('--dir=')) return word.slice('--dir='.length);
  }
  return undefined;
}

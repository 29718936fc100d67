import { Argument, type Command } from 'commander';
import type { Terminal } from './terminal.js';

/** What may follow some words of a command line. */
interface Place {
  /** The commands so far, such as `mmmq topics list`. */
  readonly path: string;
  /** Subcommands, or the choices of the first argument. */
  readonly words: readonly string[];
  readonly flags: readonly string[];
  /** The flags that take a value. One without choices completes file names. */
  readonly values: readonly { readonly flag: string; readonly choices: readonly string[] }[];
}

const SCRIPTS = { bash: bashScript, zsh: zshScript, fish: fishScript };

/** Adds `mmmq completion`. The script is generated when the command runs, so it covers commands added later too. */
export function addCompletionCommand(program: Command, terminal: Terminal): void {
  program
    .command('completion')
    .description('print a completion script for a shell')
    .addArgument(new Argument('<shell>', 'the shell').choices(Object.keys(SCRIPTS)))
    .action(async (shell: keyof typeof SCRIPTS) => {
      await terminal.print(SCRIPTS[shell](placesOf(program, program.name())));
    });
}

function placesOf(command: Command, path: string): Place[] {
  const options = command.createHelp().visibleOptions(command);
  const place: Place = {
    path,
    words: [...command.commands.flatMap(namesOf), ...(command.registeredArguments[0]?.argChoices ?? [])],
    flags: options.flatMap(({ long }) => long ?? []),
    values: options
      .filter(({ required }) => required)
      .flatMap(({ short, long, argChoices: choices = [] }) =>
        [short, long].flatMap((flag) => (flag === undefined ? [] : { flag, choices })),
      ),
  };
  return [
    place,
    ...command.commands.flatMap((each) => namesOf(each).flatMap((name) => placesOf(each, `${path} ${name}`))),
  ];
}

function namesOf(command: Command): string[] {
  return [command.name(), ...command.aliases()];
}

/** The part that bash and zsh share. It sets `offers` from the array `typed` and from `current` and `previous`. */
function offersScript(places: readonly Place[]): string {
  const casesOf = ({ path, words, flags, values }: Place): string[] => [
    ...values.map(({ flag, choices }) => `    '${path}:${flag}:'*) offers='${choices.join(' ')}' ;;`),
    `    '${path}:'*':-'*) offers='${flags.join(' ')}' ;;`,
    ...(words.length === 0 ? [] : [`    '${path}:'*) offers='${words.join(' ')}' ;;`]),
  ];
  return `  local place=mmmq word offers=
  for word in "\${typed[@]}"; do
    case "$place $word" in
      ${places.map(({ path }) => `'${path}'`).join('|')}) place="$place $word" ;;
    esac
  done
  case "$place:$previous:$current" in
${places.flatMap(casesOf).join('\n')}
  esac`;
}

function bashScript(places: readonly Place[]): string {
  return `# Add to ~/.bashrc: source <(mmmq completion bash)
_mmmq() {
  local current=\${COMP_WORDS[COMP_CWORD]} previous=\${COMP_WORDS[COMP_CWORD-1]}
  local typed=("\${COMP_WORDS[@]:1:COMP_CWORD-1}")
${offersScript(places)}
  COMPREPLY=($(compgen -W "$offers" -- "$current"))
}
complete -o default -F _mmmq mmmq
`;
}

function zshScript(places: readonly Place[]): string {
  return `# Add to ~/.zshrc, after compinit: source <(mmmq completion zsh)
_mmmq() {
  local current=\${words[CURRENT]} previous=\${words[CURRENT-1]}
  local -a typed
  typed=("\${(@)words[2,CURRENT-1]}")
${offersScript(places)}
  if [[ -n $offers ]]; then compadd -- \${=offers}; else _files; fi
}
compdef _mmmq mmmq
`;
}

function fishScript(places: readonly Place[]): string {
  const linesOf = ({ path, words, flags, values }: Place): string[] => {
    const start = `complete -c mmmq -n "__mmmq_at '${path}'"`;
    const valueOf = (flag: string): string => {
      const choices = values.find((each) => each.flag === flag)?.choices;
      if (choices === undefined) return '';
      return choices.length === 0 ? ' -r -F' : ` -x -a '${choices.join(' ')}'`;
    };
    return [
      ...(words.length === 0 ? [] : [`${start} -f -a '${words.join(' ')}'`]),
      ...flags.map((flag) => `${start} -l ${flag.slice(2)}${valueOf(flag)}`),
    ];
  };
  return `# Run once: mmmq completion fish > ~/.config/fish/completions/mmmq.fish
function __mmmq_at
  set -l place mmmq
  for word in (commandline -opc)[2..-1]
    if contains -- "$place $word" ${places.map(({ path }) => `'${path}'`).join(' ')}
      set place "$place $word"
    end
  end
  test "$place" = "$argv[1]"
end
${places.flatMap(linesOf).join('\n')}
`;
}

import { execFileSync } from 'node:child_process';
import { e2eSpecsOn, GATE_LANES, LANES } from './lanes.mjs';

const NAMES = Object.keys(LANES);

export const USAGE = `usage: node test/lanes/run.mjs <selection> [arguments for Jest]
  <lane>[,<lane>]         whole lanes: ${NAMES.join(', ')}
  gate [<lane>[,<lane>]]  the gate, or its part of these lanes
  changed <base>          the whole lanes that cover the changes since a commit
  all                     every test`;

/** Whether a path is the given file, is in the given folder, or has the suffix of a glob such as `test/…/*.x.ts`. */
function matches(path, pattern) {
  const [folder, ...rest] = pattern.split('*');
  if (rest.length > 0) return path.startsWith(folder) && path.endsWith(rest.at(-1));
  return pattern.endsWith('/') ? path.startsWith(pattern) : path === pattern;
}

/** Whether the lane runs this spec, on files or on its engine. */
export function runsSpec({ include, exclude = [], engine }, spec) {
  const isIn = (patterns) => patterns.some((pattern) => matches(spec, pattern));
  return (isIn(include) && !isIn(exclude)) || (engine !== undefined && e2eSpecsOn(engine).includes(spec));
}

function lanesOf(path) {
  if (path.endsWith('.spec.ts')) return NAMES.filter((name) => runsSpec(LANES[name], path));
  const covering = NAMES.filter((name) => LANES[name].covers.some((pattern) => matches(path, pattern)));
  return covering.length > 0 ? covering : NAMES;
}

/** The lanes that check changes to these paths. The quick lane has the unit specs of every folder. */
export function lanesFor(paths) {
  const selected = new Set(['quick', ...paths.flatMap(lanesOf)]);
  return NAMES.filter((name) => selected.has(name));
}

/** The paths that differ from the commit's common ancestor with HEAD: committed, uncommitted or untracked. */
export function changedPaths(base, root) {
  const git = (...words) => execFileSync('git', words, { cwd: root, encoding: 'utf8', stdio: 'pipe' });
  let ancestor;
  try {
    ancestor = git('merge-base', '--end-of-options', base, 'HEAD').trim();
  } catch (error) {
    throw new Error(`cannot compare with "${base}": ${error.stderr?.trim() || 'it shares no history with HEAD'}`, {
      cause: error,
    });
  }
  // Without rename detection, a moved file counts for both of its folders.
  const changed = git('diff', '--name-only', '--no-renames', '-z', ancestor);
  const untracked = git('ls-files', '--others', '--exclude-standard', '-z');
  return `${changed}${untracked}`.split('\0').filter((path) => path !== '');
}

function namesIn(list) {
  const names = list.split(',');
  const unknown = names.find((name) => !Object.hasOwn(LANES, name));
  if (unknown !== undefined) throw new Error(`unknown lane "${unknown}"`);
  return names;
}

/**
 * Reads the command line.
 * @returns each lane to run with its arguments for Jest, and whether together they are every test
 * @throws {Error} if the selection is invalid
 */
export function select([selection = '', ...rest], root) {
  const whole = (names, jestArguments) => ({
    runs: names.map((name) => ({ name, jestArguments })),
    isEveryTest: jestArguments.length === 0 && NAMES.every((name) => names.includes(name)),
  });
  const operand = rest[0]?.startsWith('-') ? undefined : rest[0];
  const options = operand === undefined ? rest : rest.slice(1);
  switch (selection) {
    case 'gate': {
      const pathsOf = ({ gate }) => (gate === 'all' ? [] : ['--runTestsByPath', ...gate]);
      const names = operand === undefined ? GATE_LANES : namesIn(operand);
      const outside = names.find((name) => !GATE_LANES.includes(name));
      if (outside !== undefined) throw new Error(`the ${outside} lane is outside the gate: npm run test:${outside}`);
      const runs = names.map((name) => ({ name, jestArguments: [...pathsOf(LANES[name]), ...options] }));
      return { runs, isEveryTest: false };
    }
    case 'changed':
      if (operand === undefined) throw new Error('name the commit to compare with: npm run test:changed -- <base>');
      return whole(lanesFor(changedPaths(operand, root)), options);
    default:
      return whole(selection === 'all' ? NAMES : namesIn(selection), rest);
  }
}

import { execFileSync } from 'node:child_process';
import { readdirSync } from 'node:fs';
import { join, posix } from 'node:path';
import { e2eSpecsOn, LANES } from './lanes.mjs';
import { OUTSIDE_GATE } from './outside-gate.mjs';

const NAMES = Object.keys(LANES);
/** Generated folders, and the sample applications, whose tests the package lane runs after it has installed them. */
const WITHOUT_SPECS = /^(\..*|node_modules|dist|reports|nest-new)$/;
/** How many hexadecimal digits of the commit make the seed. Sweeps multiply it, so it stays small. */
const SEED_DIGITS = 4;

export const USAGE = `usage: node test/lanes/run.mjs <selection> [arguments for Jest]
  <lane>[,<lane>]         whole lanes: ${NAMES.join(', ')}
  gate [<lane>[,<lane>]]  the gate, or its part of these lanes
  rest [<lane>[,<lane>]]  the specs outside the gate, or those of these lanes
  all [--shard=<n>/<of>]  every test that has no result for this commit yet`;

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

/** Every file that looks like a spec, relative to the root. */
export function specsIn(root, folder = '') {
  return readdirSync(join(root, folder), { withFileTypes: true }).flatMap((entry) => {
    const path = posix.join(folder, entry.name);
    if (entry.isDirectory()) return WITHOUT_SPECS.test(entry.name) ? [] : specsIn(root, path);
    return /\.(spec|test)\.[cm]?[jt]s$/.test(entry.name) ? [path] : [];
  });
}

/**
 * Whether a spec of a lane is in a part of that lane.
 * @param part `gate`, `rest` or `whole`
 */
export function isInPart(part, lane, spec) {
  if (part === 'whole') return true;
  const isOutside = (OUTSIDE_GATE[lane] ?? []).some(({ specs }) => specs.includes(spec));
  return isOutside === (part === 'rest');
}

/** The variables of test/support/sweep-budget.ts. Only the gate limits the sweeps, and seeds them from the commit. */
export function sweepVariables(part, root) {
  if (part !== 'gate') return {};
  const commit = execFileSync('git', ['rev-parse', 'HEAD'], { cwd: root, encoding: 'utf8' });
  return { MMMQ_LIMIT_SWEEPS: '1', MMMQ_SWEEP_SEED: String(Number.parseInt(commit.slice(0, SEED_DIGITS), 16)) };
}

function namesIn(list) {
  const names = [...new Set(list.split(','))];
  const unknown = names.find((name) => !Object.hasOwn(LANES, name));
  if (unknown !== undefined) throw new Error(`unknown lane "${unknown}"`);
  return names;
}

/** The listed lanes, or else all that have a spec in the part. */
function lanesWithPart(part, list, root) {
  const specs = specsIn(root);
  const hasPart = (name) => specs.some((spec) => runsSpec(LANES[name], spec) && isInPart(part, name, spec));
  if (list === undefined) return NAMES.filter(hasPart);
  const names = namesIn(list);
  const empty = names.find((name) => !hasPart(name));
  if (empty === undefined) return names;
  const place = part === 'gate' ? 'outside' : 'inside';
  throw new Error(`the whole ${empty} lane is ${place} the gate: node test/lanes/run.mjs ${empty}`);
}

/**
 * Reads the command line.
 * @returns the lanes, the part of them to run, the arguments for Jest, whether that is every test, and whether the
 *   run may keep the results of an earlier one
 * @throws {Error} if the selection is invalid
 */
export function select([selection = '', ...words], root) {
  const whole = (lanes, jestArguments) => {
    const isEveryTest = jestArguments.length === 0 && NAMES.every((name) => lanes.includes(name));
    // Another argument could leave out some tests of a spec.
    const canContinue = selection === 'all' && jestArguments.every((word) => word.startsWith('--shard='));
    return { lanes, part: 'whole', jestArguments, isEveryTest, canContinue };
  };
  const operand = words[0]?.startsWith('-') ? undefined : words[0];
  const options = operand === undefined ? words : words.slice(1);
  switch (selection) {
    case 'gate':
    case 'rest': {
      const lanes = lanesWithPart(selection, operand, root);
      return { lanes, part: selection, jestArguments: options, isEveryTest: false };
    }
    default:
      return whole(selection === 'all' ? NAMES : namesIn(selection), words);
  }
}

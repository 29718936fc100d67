import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { parseArgs, stripVTControlCharacters } from 'node:util';
import { MUTANTS } from './list/index.js';
import type { Mutant } from './mutant.js';
import { Workspace, type Outcome } from './workspace.js';

/*
 * npm run mutants -- [name substring …] [--jobs n]
 *
 * Tests the crash sweep: breaks one guarantee at a time in a copy of the product and expects the sweep to detect it.
 * Exits with 0 if all mutants were caught, 1 if one survived, and 2 if the list does not apply to the code or the tests
 * fail without a mutant.
 */

/** A mutant that causes a busy loop blocks the event loop, so the tests cannot time out by themselves. */
const MIN_LIMIT_MS = 120_000;
/** The timeout as a multiple of the unmutated run time. */
const LIMIT_FACTOR = 5;
const UNMUTATED_LIMIT_MS = 3_600_000;
const MAX_TEXT = 600;

class SetupError extends Error {}

/** A run of a spec, or of the sweep, without a mutant. */
interface Baseline {
  readonly outcome: Outcome;
  readonly tookMs: number;
}

async function main(): Promise<number> {
  const { values, positionals } = parseArgs({
    allowPositionals: true,
    options: { jobs: { type: 'string', default: '1' } },
  });
  const jobs = Number(values.jobs);
  if (!Number.isInteger(jobs) || jobs < 1)
    throw new SetupError(`--jobs must be a positive integer, got ${values.jobs}`);
  const unknown = positionals.find((part) => !MUTANTS.some(({ name }) => name.includes(part)));
  if (unknown !== undefined) throw new SetupError(`no mutant has "${unknown}" in its name`);
  const mutants = MUTANTS.filter(
    ({ name }) => positionals.length === 0 || positionals.some((part) => name.includes(part)),
  );

  const dir = mkdtempSync(join(tmpdir(), 'mmmq-mutants-'));
  const workspaces: Workspace[] = [];
  const clear = (): void => {
    for (const workspace of workspaces) workspace.stop();
    rmSync(dir, { recursive: true, force: true, maxRetries: 5 });
  };
  for (const signal of ['SIGINT', 'SIGTERM'] as const) {
    process.once(signal, () => {
      clear();
      process.exit(signal === 'SIGINT' ? 130 : 143);
    });
  }
  try {
    for (let job = 0; job < Math.min(jobs, mutants.length); job += 1)
      workspaces.push(new Workspace(join(dir, String(job))));
    return await tryAll(workspaces, mutants);
  } finally {
    clear();
  }
}

async function tryAll(workspaces: readonly Workspace[], mutants: readonly Mutant[]): Promise<number> {
  for (const mutant of MUTANTS) workspaces[0]?.assertApplies(mutant);
  const baselines = await runUnmutated(workspaces, mutants);
  const survived: string[] = [];
  const invalid: string[] = [];
  await distribute(workspaces, mutants, async (workspace, mutant) => {
    const { name } = mutant;
    const startedAt = Date.now();
    const outcome = await testMutant(workspace, mutant, baselines.get(mutant.insteadOfSweep?.spec) as Baseline);
    const seconds = ((Date.now() - startedAt) / 1000).toFixed(1).padStart(6);
    if (outcome.kind === 'green') survived.push(name);
    if (outcome.kind === 'broken') invalid.push(name);
    console.log(
      `${LABELS[outcome.kind]} ${seconds} s  ` +
        `${name}${outcome.kind === 'green' ? '' : `\n${indented(outcome.what)}`}`,
    );
  });
  for (const name of survived) console.log(`survived: ${name}`);
  for (const name of invalid) console.log(`invalid mutant: ${name}`);
  console.log(`mutants: ${mutants.length - survived.length - invalid.length} caught, ${survived.length} survived`);
  return invalid.length > 0 ? 2 : survived.length > 0 ? 1 : 0;
}

const LABELS: Readonly<Record<Outcome['kind'], string>> = {
  green: 'SURVIVED',
  violation: 'caught  ',
  hung: 'caught  ',
  broken: 'INVALID ',
};

/** Gives each item to the next free workspace. */
async function distribute<Item>(
  workspaces: readonly Workspace[],
  items: readonly Item[],
  work: (workspace: Workspace, item: Item) => Promise<void>,
): Promise<void> {
  const left = items.values();
  await Promise.all(
    workspaces.map(async (workspace) => {
      for (const item of left) await work(workspace, item);
    }),
  );
}

/** @returns the baseline of each spec, and under undefined that of the sweep */
async function runUnmutated(
  workspaces: readonly Workspace[],
  mutants: readonly Mutant[],
): Promise<Map<string | undefined, Baseline>> {
  const baselines = new Map<string | undefined, Baseline>();
  const specs = new Set(mutants.map(({ insteadOfSweep }) => insteadOfSweep?.spec));
  await distribute(workspaces, [...specs], async (workspace, spec) => {
    const startedAt = Date.now();
    const outcome = await (spec === undefined
      ? workspace.sweep(UNMUTATED_LIMIT_MS)
      : workspace.spec(UNMUTATED_LIMIT_MS, spec));
    const tookMs = Date.now() - startedAt;
    baselines.set(spec, { outcome, tookMs });
    const result =
      outcome.kind === 'green' ? `passes in ${(tookMs / 1000).toFixed(1)} s` : `FAILS\n${indented(outcome.what)}`;
    console.log(`without a mutant, ${spec ?? 'the sweep'} ${result}`);
  });
  return baselines;
}

async function testMutant(workspace: Workspace, mutant: Mutant, baseline: Baseline): Promise<Outcome> {
  // A failure would prove nothing.
  if (baseline.outcome.kind !== 'green') return { kind: 'broken', what: 'its tests fail without a mutant' };
  const limitMs = Math.max(MIN_LIMIT_MS, baseline.tookMs * LIMIT_FACTOR);
  const { seenIn, insteadOfSweep } = mutant;
  return workspace.with(mutant, async () => {
    if (insteadOfSweep !== undefined) return workspace.spec(limitMs, insteadOfSweep.spec);
    if (seenIn !== undefined) {
      const outcome = await workspace.sweep(limitMs, seenIn);
      if (outcome.kind !== 'green') return outcome;
    }
    return workspace.sweep(limitMs);
  });
}

function indented(text: string): string {
  return stripVTControlCharacters(text).slice(0, MAX_TEXT).replaceAll(/^/gm, '           ');
}

try {
  process.exitCode = await main();
} catch (error) {
  const isMisused = error instanceof TypeError && 'code' in error && String(error.code).startsWith('ERR_PARSE_ARGS');
  console.error(error instanceof SetupError || isMisused ? error.message : error);
  process.exitCode = 2;
}

import { writeFileSync } from 'node:fs';
import { parseArgs, type ParseArgsConfig } from 'node:util';
import { type Conditions, conditions, RECOMMENDED_THREADS } from './conditions.js';
import type { Machine } from './machine.js';
import type { Measured } from './measured.js';
import { statusOf } from './report.js';
import type { Scale } from './scale.js';

/** The parsed command line. */
export interface BenchOptions<Own> {
  /** Names of the benchmarks to run. */
  readonly benchmarks: readonly string[];
  readonly dir: string;
  readonly json: string | undefined;
  readonly isTiny: boolean;
  readonly conditions: Conditions;
  readonly own: Own;
}

export type FlagValues = Readonly<Record<string, unknown>>;

/** The options that apply to only some benchmarks. */
export interface OwnOptions<Own> {
  readonly benchmark: string | readonly string[];
  readonly flags: NonNullable<ParseArgsConfig['options']>;
  /** Their lines of the usage text. */
  readonly usage: readonly string[];
  /** @throws {Error} if a value is invalid */
  parse(values: FlagValues): Own;
}

class UsageError extends Error {}

/**
 * @param script the command for the usage text: `npm run …`
 * @param benchmarks the names of all benchmarks
 * @param own the options of single benchmarks. Their values are returned under the same keys.
 * @param defaults the benchmarks that run if none is named
 */
export function benchOptions<Own>(
  script: string,
  benchmarks: readonly string[],
  defaultDir: string,
  own: { readonly [Key in keyof Own]: OwnOptions<Own[Key]> },
  defaults = benchmarks,
): BenchOptions<Own> {
  const groups = Object.entries<OwnOptions<unknown>>(own);
  try {
    const { values, positionals } = parseArgs({
      args: process.argv.slice(2),
      allowPositionals: true,
      options: {
        ...Object.fromEntries(groups.flatMap(([, { flags }]) => Object.entries(flags))),
        dir: { type: 'string', default: defaultDir },
        json: { type: 'string' },
        'sync-ms': { type: 'string' },
        threads: { type: 'string', default: String(RECOMMENDED_THREADS) },
        tiny: { type: 'boolean', default: false },
      },
    });
    const unknown = positionals.filter((name) => !benchmarks.includes(name));
    if (unknown.length > 0) throw new Error(`unknown benchmark ${unknown.join(', ')}`);
    const wanted = positionals.length === 0 ? defaults : benchmarks.filter((name) => positionals.includes(name));
    for (const flag of Object.keys(values)) {
      const owners = groups.flatMap(([, { benchmark, flags }]) => (flag in flags ? benchmark : []));
      if (owners.length > 0 && !owners.some((name) => wanted.includes(name)))
        throw new Error(`--${flag} applies only to the benchmark ${owners.join(' or ')}`);
    }
    const parsed = Object.fromEntries(groups.map(([key, group]) => [key, group.parse(values)])) as Own;
    const syncMs = values['sync-ms'] === undefined ? undefined : positiveInteger('sync-ms', values['sync-ms']);
    const threads = positiveInteger('threads', values.threads);
    return {
      benchmarks: wanted,
      dir: values.dir,
      json: values.json,
      isTiny: values.tiny,
      conditions: { threads, syncMs },
      own: parsed,
    };
  } catch (error) {
    const usage = [usageOf(script, benchmarks, defaults), ...groups.flatMap(([, group]) => group.usage)].join('\n  ');
    throw new UsageError(`${error instanceof Error ? error.message : String(error)}\n${usage}`);
  }
}

export function positiveInteger(flag: string, text: string): number {
  if (!/^[1-9]\d*$/.test(text)) throw new Error(`--${flag} must be a positive integer`);
  return Number(text);
}

/** A benchmark's only option, whose value is a positive integer. */
export function integerOption(
  benchmark: string | readonly string[],
  flag: string,
  help: string,
): OwnOptions<number | undefined> {
  return {
    benchmark,
    flags: { [flag]: { type: 'string' } },
    usage: [`--${flag} <n>  ${help}`],
    parse: ({ [flag]: text }) => (typeof text === 'string' ? positiveInteger(flag, text) : undefined),
  };
}

function usageOf(script: string, benchmarks: readonly string[], defaults: readonly string[]): string {
  const others = benchmarks.filter((name) => !defaults.includes(name));
  return `usage: ${script} -- [benchmark …] [--dir <directory>] [--json <file>] [--tiny] [--sync-ms <n>] [--threads <n>]

  benchmark  any of ${benchmarks.join(', ')}
             (default: all${others.length === 0 ? '' : ` but ${others.join(', ')}`})
  --dir      directory for temporary data, on the disk to measure (default: bench/data)
  --json     also write every figure of every round to this file
  --sync-ms  delay each sync of every system, as on a cloud volume; needs Linux and cc
  --threads  the size of Node's thread pool in every process (default: ${RECOMMENDED_THREADS})
  --tiny     smoke test with few messages and one round; the figures are meaningless`;
}

/** Writes every figure of every round as JSON, together with the context of the run. */
export function writeResults(
  file: string,
  measured: readonly Measured[],
  context: { readonly machine: Machine; readonly warnings: readonly string[]; readonly scale: Scale } & Readonly<
    Record<string, unknown>
  >,
): void {
  const benchmarks = measured.map(
    ({ benchmark: { name, description }, results: { tables, targets }, processorMs, warning }) => ({
      name,
      description,
      processorMs,
      warning,
      tables,
      targets: targets.map((target) => ({ ...target, status: statusOf(target) })),
    }),
  );
  writeFileSync(
    file,
    `${JSON.stringify({ at: new Date().toISOString(), ...context, conditions, benchmarks }, undefined, 2)}\n`,
  );
}

const SIGNALS = { SIGHUP: 129, SIGINT: 130, SIGTERM: 143 } as const;

/**
 * Stops the servers gracefully on a signal, even if it is repeated.
 * @param clear must be safe to call more than once
 */
export function stopOnSignals(clear: () => Promise<void>): void {
  for (const [signal, exitCode] of Object.entries(SIGNALS)) {
    process.on(signal, () => {
      console.error(`stopped by ${signal}`);
      void clear().finally(() => process.exit(exitCode));
    });
  }
}

/**
 * Exits with 0 if everything was measured, even if targets were missed; with 1 on a failure; with 2 on a usage error.
 */
export async function runMain(main: () => Promise<void>): Promise<void> {
  try {
    await main();
    console.log(`\ntook      ${Math.round(performance.now() / 1_000)} s`);
  } catch (error) {
    console.error(error instanceof UsageError ? error.message : error);
    // Exit immediately, because the failure may have left handles open.
    process.exit(error instanceof UsageError ? 2 : 1);
  }
}

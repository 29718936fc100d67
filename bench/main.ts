import { join } from 'node:path';
import { BENCHMARKS, DEFAULT_BENCHMARKS } from './benchmarks/index.js';
import { benchOptions, integerOption, runMain, stopOnSignals, writeResults } from './harness/command-line.js';
import { setConditions } from './harness/conditions.js';
import { warningsAbout, machineWith } from './harness/machine.js';
import { measure, type Measured } from './harness/measured.js';
import { printHeader, printMeasured } from './harness/report.js';
import { FULL, TINY } from './harness/scale.js';
import { Workbench } from './harness/workbench.js';

/*
 * Runs the named or default benchmarks and prints their tables. Exits with 1 if something could not be measured. A
 * missed target is printed but does not fail the run, because it depends on the machine.
 */

/** bench/data, relative to bench/dist. */
const DEFAULT_DIR = join(import.meta.dirname, '../data');

async function main(): Promise<void> {
  const { benchmarks, dir, json, isTiny, conditions, own } = benchOptions(
    'npm run bench',
    BENCHMARKS.map(({ name }) => name),
    DEFAULT_DIR,
    { soakSeconds: integerOption('soak', 'soak-seconds', 'duration of soak (default: 600)') },
    DEFAULT_BENCHMARKS.map(({ name }) => name),
  );
  const preset = isTiny ? TINY : FULL;
  const scale = { ...preset, soakMs: own.soakSeconds === undefined ? preset.soakMs : own.soakSeconds * 1_000 };
  setConditions(conditions);
  const machine = machineWith(dir);
  const warnings = warningsAbout(machine);
  printHeader(machine, scale, warnings);

  let bench = new Workbench(scale, dir);
  stopOnSignals(() => bench.clear());
  const measured: Measured[] = [];
  for (const benchmark of BENCHMARKS.filter(({ name }) => benchmarks.includes(name))) {
    bench = new Workbench(scale, dir);
    try {
      const one = await measure(benchmark, bench);
      measured.push(one);
      printMeasured(one);
    } finally {
      await bench.clear();
    }
  }
  if (json !== undefined) writeResults(json, measured, { machine, warnings, scale });
}

await runMain(main);

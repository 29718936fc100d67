import { join } from 'node:path';
import { CLAIMS, USUAL_CLAIMS } from './claims/index.js';
import { benchOptions, endingWith, stopOnSignals, writeResults } from './harness/command-line.js';
import { doubtsAbout, machineWith } from './harness/machine.js';
import { measure, type Measured } from './harness/measured.js';
import { printHead, printMeasured } from './harness/report.js';
import { FULL, TINY } from './harness/scale.js';
import { Workbench } from './harness/workbench.js';

/*
 * Measures the claims, the usual ones or those that are named, and prints one table for each. Ends with 0 when everything was measured, whether the bars
 * are met or not: that depends on the machine, and is printed. Ends with 1 when something could not be measured.
 */

/** bench/data, from bench/dist. */
const DEFAULT_DIR = join(import.meta.dirname, '../data');

async function main(): Promise<void> {
  const { claims, dir, json, isTiny } = benchOptions(
    'npm run bench',
    CLAIMS.map(({ name }) => name),
    DEFAULT_DIR,
    USUAL_CLAIMS.map(({ name }) => name),
  );
  const scale = isTiny ? TINY : FULL;
  const machine = machineWith(dir);
  const doubts = doubtsAbout(machine);
  printHead(machine, scale, doubts);

  let bench = new Workbench(scale, dir);
  stopOnSignals(() => bench.clear());
  const measured: Measured[] = [];
  for (const claim of CLAIMS.filter(({ name }) => claims.includes(name))) {
    bench = new Workbench(scale, dir);
    try {
      const one = await measure(claim, bench);
      measured.push(one);
      printMeasured(one);
    } finally {
      await bench.clear();
    }
  }
  if (json !== undefined) writeResults(json, measured, { machine, doubts, scale });
}

await endingWith(main);

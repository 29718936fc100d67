import { join } from 'node:path';
import type { Table } from '../harness/benchmark.js';
import { benchOptions, runMain, stopOnSignals, writeResults } from '../harness/command-line.js';
import { setConditions } from '../harness/conditions.js';
import { warningsAbout, machineWith } from '../harness/machine.js';
import { measure, type Measured } from '../harness/measured.js';
import { printHeader, printMeasured, tableText } from '../harness/report.js';
import { FULL, TINY, type Scale } from '../harness/scale.js';
import { Workbench } from '../harness/workbench.js';
import { BENCHMARKS, DEFAULT_BENCHMARKS, NEEDED_PEERS } from './benchmarks/index.js';
import { clientTable } from './clients/descriptions.js';
import { PEER_OPTIONS, type PeerOptions } from './options.js';
import { startPeers } from './servers/start-peers.js';
import { nameOf, PEERS, type Missing, type Subject } from './servers/subject.js';

/*
 * Compares the broker with the other systems that are installed, and lists the missing ones. Exits with 1 if an
 * installed system could not be measured. A missed target does not fail the run.
 */

/** bench/data, relative to bench/peers/dist/peers. */
const DEFAULT_DIR = join(import.meta.dirname, '../../../data');
/** A JVM needs a longer warm-up than the other benchmarks use. */
const PEERS_FULL: Scale = { ...FULL, warmUpMs: 2_000 };

function withFleetTimes(scale: Scale, { fleetRounds, fleetWarmUpSeconds }: PeerOptions): Scale {
  const rounds = fleetRounds ?? scale.fleet.rounds;
  const warmUpMs = fleetWarmUpSeconds === undefined ? scale.fleet.warmUpMs : fleetWarmUpSeconds * 1_000;
  return { ...scale, fleet: { ...scale.fleet, rounds, warmUpMs } };
}

function settingsTable(subjects: readonly Subject[]): Table {
  const rows = subjects.map((subject) => [nameOf(subject), subject.version, subject.settings]);
  return { columns: ['peer', 'server', 'settings'], rows };
}

function printPeers(subjects: readonly Subject[], missing: readonly Missing[]): void {
  console.log(`\n${tableText(settingsTable(subjects))}\n\n${tableText(clientTable())}`);
  if (missing.length > 0) console.log();
  for (const { name, needs } of missing) console.log(`MISSING   ${name}: not measured; needs ${needs}`);
}

async function main(): Promise<void> {
  const { benchmarks, dir, json, isTiny, conditions, own } = benchOptions<PeerOptions>(
    'npm run bench:peers',
    Object.keys(BENCHMARKS),
    DEFAULT_DIR,
    PEER_OPTIONS,
    DEFAULT_BENCHMARKS,
  );
  const scale = withFleetTimes(isTiny ? TINY : PEERS_FULL, own);
  setConditions(conditions);
  const machine = machineWith(dir);
  const warnings = warningsAbout(machine);
  printHeader(machine, scale, warnings);

  const bench = new Workbench(scale, dir);
  stopOnSignals(() => bench.clear());
  const measured: Measured[] = [];
  try {
    const { subjects, missing } = await startPeers(
      bench,
      benchmarks.flatMap((name) => NEEDED_PEERS[name] ?? PEERS),
    );
    printPeers(subjects, missing);
    for (const name of benchmarks) {
      const benchmark = BENCHMARKS[name]?.(subjects, own);
      if (benchmark === undefined) continue;
      const one = await measure(benchmark, bench);
      measured.push(one);
      printMeasured(one);
    }
    if (json === undefined) return;
    const peers = subjects.map((subject) => ({
      name: nameOf(subject),
      version: subject.version,
      settings: subject.settings,
    }));
    writeResults(json, measured, { machine, warnings, scale, peers, clients: clientTable(), missing });
  } finally {
    await bench.clear();
  }
}

await runMain(main);

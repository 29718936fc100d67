import type { Target, Cell, Table } from './benchmark.js';
import { conditions } from './conditions.js';
import type { Machine } from './machine.js';
import type { Measured } from './measured.js';
import type { Scale } from './scale.js';
import { median } from './statistics.js';

const number = new Intl.NumberFormat('en', { maximumSignificantDigits: 3 });

/** Returns whether a target was met. A target without a measurement is never met. */
export function statusOf({ measured, rule }: Target): 'met' | 'NOT MET' | 'not measured' {
  if (measured === undefined) return 'not measured';
  const value = median(measured);
  return ('atMost' in rule ? value <= rule.atMost : value >= rule.atLeast) ? 'met' : 'NOT MET';
}

export function printHeader(machine: Machine, scale: Scale, warnings: readonly string[]): void {
  const { cpu, cores, memoryGb, system, node, fileSystem, load } = machine;
  const { rounds, warmUpMs, measureMs, slice } = scale;
  console.log(`machine   ${cpu}, ${cores} cores, ${memoryGb} GB, ${system}, load ${load}`);
  console.log(`node      ${node}`);
  console.log(`data on   ${fileSystem}`);
  if (conditions.syncMs !== undefined)
    console.log(`slow disk ${conditions.syncMs} ms more for each sync of every process`);
  console.log(
    `settings  ${scale.name}: ${rounds} interleaved round${rounds === 1 ? '' : 's'}, each with ${warmUpMs} ms of ` +
      `warm-up and ${measureMs} ms measured (slices: ${slice.countedMs} ms after a lead-in of ${slice.leadInMs} ` +
      `ms); broker defaults, UV_THREADPOOL_SIZE=${conditions.threads} for all`,
  );
  console.log('figures   median (lowest–highest) of the rounds; ratios are computed per round');
  for (const warning of warnings) console.log(`WARNING   ${warning}`);
}

export function printMeasured({
  benchmark: { name, description },
  results: { tables, targets },
  tookSeconds,
  processorMs,
  warning,
}: Measured): void {
  console.log(`\n${name}: ${description}`);
  for (const table of tables) console.log(`\n${tableText(table)}`);
  if (targets.length > 0) console.log(`\n${tableText(targetTable(targets))}`);
  console.log(`\nprocessor ${cellText(processorMs)} ms per calibration task, sampled for ${Math.round(tookSeconds)} s`);
  if (warning !== undefined) console.log(`WARNING   ${warning}`);
}

function targetTable(targets: readonly Target[]): Table {
  const rows = targets.map((target) => {
    const limit =
      'atMost' in target.rule ? `≤ ${number.format(target.rule.atMost)}` : `≥ ${number.format(target.rule.atLeast)}`;
    return [target.label, target.measured, limit, statusOf(target)];
  });
  return { columns: ['measurement', 'result', 'target', ''], rows };
}

/** Formats a table with aligned columns. */
export function tableText({ columns, rows }: Table): string {
  const lines = [columns, ...rows.map((row) => row.map(cellText))];
  const widths = columns.map((_, column) => Math.max(...lines.map((line) => line[column]?.length ?? 0)));
  return lines
    .map((line) => `  ${line.map((text, column) => text.padEnd(widths[column] ?? 0)).join('  ')}`.trimEnd())
    .join('\n');
}

function cellText(cell: Cell): string {
  if (cell === undefined) return '–';
  if (typeof cell === 'string') return cell;
  const lowest = number.format(Math.min(...cell));
  const highest = number.format(Math.max(...cell));
  return lowest === highest ? lowest : `${number.format(median(cell))} (${lowest}–${highest})`;
}

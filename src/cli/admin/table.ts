import { escapeControls } from '../format-lines.js';
import { cut } from './human.js';
import type { Shell } from './shell.js';

export interface Column<Row> {
  readonly title: string;
  readonly of: (row: Row, nowMs: number) => string | number | undefined;
  /** A number is aligned to the right. Free text is shortened to fit. Other values, such as names, stay whole. */
  readonly kind?: 'number' | 'text';
}

const GAP = '  ';
const MIN_TEXT_WIDTH = 16;
/** For output that is not a terminal. */
const MAX_TEXT_WIDTH = 200;
const BORDERS = ['top', 'bottom'].flatMap((edge) => [edge, `${edge}-mid`, `${edge}-left`, `${edge}-right`]);
const NO_BORDERS = Object.fromEntries(
  [...BORDERS, 'left', 'left-mid', 'mid', 'mid-mid', 'right', 'right-mid'].map((name) => [name, '']),
);

/** Returns the lines of a table, with control characters escaped. */
export async function tableLines<Row>(
  columns: readonly Column<Row>[],
  rows: readonly Row[],
  { columns: terminalWidth, clock }: Pick<Shell, 'columns' | 'clock'>,
): Promise<string[]> {
  const nowMs = clock.now();
  const { default: Table } = await import('cli-table3');
  const cells = rows.map((row) =>
    columns.map(({ of, kind }) => {
      const text = String(of(row, nowMs) ?? '-');
      return escapeControls(kind === 'text' ? cut(text, MAX_TEXT_WIDTH) : text);
    }),
  );
  const table = new Table({
    head: columns.map(({ title }) => title),
    colAligns: columns.map(({ kind }) => (kind === 'number' ? 'right' : 'left')),
    colWidths: terminalWidth === undefined ? [] : widthsOf(columns, cells, terminalWidth),
    chars: { ...NO_BORDERS, middle: GAP },
    style: { head: [], border: [], 'padding-left': 0, 'padding-right': 0 },
  });
  table.push(...cells);
  return table
    .toString()
    .split('\n')
    .map((line) => line.trimEnd());
}

/** Narrows the widest text column until the table fits. */
function widthsOf<Row>(
  columns: readonly Column<Row>[],
  cells: readonly (readonly string[])[],
  terminalWidth: number,
): (number | null)[] {
  const sized = columns.map(({ title, kind }, index) => ({
    isText: kind === 'text',
    isNarrowed: false,
    width: Math.max(title.length, ...cells.map((row) => row[index]?.length ?? 0)),
  }));
  let excess = sized.reduce((sum, { width }) => sum + width + GAP.length, -GAP.length) - terminalWidth;
  for (; excess > 0; excess -= 1) {
    const [widest] = sized.filter(({ isText }) => isText).sort((a, b) => b.width - a.width);
    if (widest === undefined || widest.width <= MIN_TEXT_WIDTH) break;
    widest.width -= 1;
    widest.isNarrowed = true;
  }
  // The library measures the other columns itself, and knows which characters are wide.
  return sized.map(({ isNarrowed, width }) => (isNarrowed ? width : null));
}

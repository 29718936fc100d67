import { escapeControls, formatLines, jsonOnOneLine } from '../format-lines.js';
import type { Terminal } from '../terminal.js';
import type { Shell } from './shell.js';
import type { Suggest } from './suggestions.js';
import { type Column, tableLines } from './table.js';

export type Field = readonly [label: string, value: string | number | undefined];

/** All output of the commands passes through here, which escapes control characters. */
export class Output {
  constructor(
    private readonly terminal: Terminal,
    private readonly shell: Shell,
    readonly isJson: boolean,
    readonly suggest: Suggest,
  ) {}

  get nowMs(): number {
    return this.shell.clock.now();
  }

  /** Prints the value with `--json`, and the lines otherwise. */
  async result(value: unknown, lines: () => readonly string[] | Promise<readonly string[]>): Promise<void> {
    await this.lines(this.isJson ? [JSON.stringify(value)] : await lines());
  }

  /** @returns false if the reader has closed the output */
  lines(lines: readonly string[]): Promise<boolean> {
    this.shell.bar.hide();
    return this.terminal.print(formatLines(lines));
  }

  /** Prints a part of a JSON document, without a line break. */
  jsonPart(json: string): Promise<boolean> {
    return this.terminal.print(jsonOnOneLine(json));
  }

  note(line: string): void {
    this.shell.bar.hide();
    this.terminal.note(escapeControls(line));
  }

  table<Row>(columns: readonly Column<Row>[], rows: readonly Row[]): Promise<string[]> {
    return tableLines(columns, rows, this.shell);
  }

  /** A table below other output, or nothing if there are no rows. */
  async section<Row>(columns: readonly Column<Row>[], rows: readonly Row[]): Promise<string[]> {
    return rows.length === 0 ? [] : ['', ...(await this.table(columns, rows))];
  }
}

/** One aligned line for each field that has a value. */
export function fieldLines(fields: readonly Field[]): string[] {
  const present = fields.filter(([, value]) => value !== undefined);
  const width = Math.max(...present.map(([label]) => label.length));
  return present.map(([label, value]) => `${label.padEnd(width)}  ${value}`);
}

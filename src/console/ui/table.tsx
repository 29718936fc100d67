import type { ComponentChildren, VNode } from 'preact';

export interface Column<Row> {
  readonly title: string;
  readonly cell: (row: Row) => ComponentChildren;
  /** Replaces the visible title. */
  readonly head?: ComponentChildren;
  /** `fill` takes the remaining width and cuts its text, and `prose` wraps it. `actions` has no visible title. */
  readonly kind?: 'number' | 'fill' | 'prose' | 'narrow' | 'actions';
  /** Left out on a narrow screen. */
  readonly isOptional?: boolean;
}

export interface TableProps<Row> {
  readonly label: string;
  readonly columns: readonly Column<Row>[];
  readonly rows: readonly Row[];
  readonly keyOf: (row: Row, index: number) => string | number;
  readonly empty: ComponentChildren;
  /** On a narrow screen, a row's cells wrap instead of lining up in columns. */
  readonly isStacked?: boolean;
}

export function Table<Row>({ label, columns, rows, keyOf, empty, isStacked }: TableProps<Row>): VNode {
  if (rows.length === 0) return <>{empty}</>;
  const classOf = ({ kind, isOptional }: Column<Row>): string =>
    `${kind ? `cell-${kind}` : ''} ${isOptional ? 'optional' : ''}`;
  return (
    <div class="table" role="group" aria-label={label} tabIndex={0}>
      <table class={isStacked ? 'stacked' : ''}>
        <thead>
          <tr>
            {columns.map((column) => (
              <th key={column.title} scope="col" class={classOf(column)}>
                {column.head ?? <span class={column.kind === 'actions' ? 'hidden' : ''}>{column.title}</span>}
              </th>
            ))}
          </tr>
        </thead>
        <tbody>
          {rows.map((row, index) => (
            <tr key={keyOf(row, index)} onClick={followRowLink}>
              {columns.map((column) => (
                <td key={column.title} class={classOf(column)}>
                  {column.kind === undefined ? <div class="cell-text">{column.cell(row)}</div> : column.cell(row)}
                </td>
              ))}
            </tr>
          ))}
        </tbody>
      </table>
    </div>
  );
}

/** A click anywhere in a row follows its `row-link`, unless it hit a control or selected text. */
function followRowLink({ target, currentTarget }: Event): void {
  if ((target as Element).closest('a, button, input') !== null || getSelection()?.isCollapsed === false) return;
  (currentTarget as Element).querySelector<HTMLElement>('.row-link')?.click();
}

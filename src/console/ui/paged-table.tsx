import type { VNode } from 'preact';
import type { Loaded } from '../api/use-load.js';
import { Pager } from './pager.js';
import { Table, type TableProps } from './table.js';
import { WhenLoaded } from './when-loaded.js';

interface PagedTableProps<Row> extends Omit<TableProps<Row>, 'rows'> {
  readonly loaded: Loaded<{ readonly items: readonly Row[]; readonly next: string | null }>;
  readonly nextLabel?: string;
}

/** One page of a list, with the links to its neighbours. */
export function PagedTable<Row>({ loaded, nextLabel = 'Next', ...table }: PagedTableProps<Row>): VNode {
  return (
    <WhenLoaded loaded={loaded}>
      {({ items, next }) => (
        <>
          <Table {...table} rows={items} />
          <Pager next={next} nextLabel={nextLabel} />
        </>
      )}
    </WhenLoaded>
  );
}

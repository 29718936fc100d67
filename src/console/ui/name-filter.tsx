import type { VNode } from 'preact';
import { setQuery, useRoute } from '../state/route.js';
import { Empty } from './empty.js';
import { Field } from './fields.js';

/** Edits the parameter `search` of the address. */
export function NameFilter(): VNode {
  const { search = '' } = useRoute().query;
  const change = (value: string): void => setQuery({ search: value, cursor: undefined });
  return (
    <div class="toolbar">
      <Field label="Filter by name" value={search} onChange={change} />
    </div>
  );
}

export function NoNameMatches({ noun }: { readonly noun: string }): VNode {
  return (
    <Empty icon="search" title={`No ${noun} matches`}>
      No {noun}'s name contains “{useRoute().query['search']}”.
    </Empty>
  );
}

import type { VNode } from 'preact';
import { linkWith, useRoute } from '../state/route.js';

export const PAGE_SIZE = 50;

/** The API pages only forwards, so the console remembers where each page was reached from. */
const previousOf = new Map<string, string>();

export function Pager({
  next,
  nextLabel = 'Next',
}: {
  readonly next: string | null;
  readonly nextLabel?: string;
}): VNode | null {
  const { cursor } = useRoute().query;
  if (cursor === undefined && next === null) return null;
  const here = linkWith({ open: undefined });
  const previous = previousOf.get(here);
  const nextLink = linkWith({ cursor: next ?? undefined, open: undefined });
  return (
    <nav class="card-foot" aria-label="Pages">
      {cursor !== undefined && (
        <a class="button small" href={previous ?? linkWith({ cursor: undefined, open: undefined })}>
          {previous === undefined ? 'First page' : 'Previous'}
        </a>
      )}
      {next !== null && (
        <a class="button small" href={nextLink} onClick={() => previousOf.set(nextLink, here)}>
          {nextLabel}
        </a>
      )}
    </nav>
  );
}

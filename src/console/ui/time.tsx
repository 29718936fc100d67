import type { VNode } from 'preact';
import { dateTime, relative } from '../format/time.js';
import { now, useLive } from '../state/live.js';

/** A time in the browser's zone, or as an age. The tooltip has it in UTC. */
export function Time({ at, isRelative }: { readonly at: number | undefined; readonly isRelative?: boolean }): VNode {
  // Renders again with every overview, which keeps an age current.
  useLive();
  if (at === undefined || Number.isNaN(new Date(at).getTime())) return <span class="muted">–</span>;
  const exact = new Date(at).toISOString();
  return (
    <time dateTime={exact} title={exact}>
      {isRelative ? relative(at, now()) : dateTime(at)}
    </time>
  );
}

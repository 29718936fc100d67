import type { ComponentChildren, VNode } from 'preact';
import { statusOf } from '../api/client.js';
import type { Loaded } from '../api/use-load.js';
import { Notice } from './notice.js';

interface WhenLoadedProps<T> {
  readonly loaded: Loaded<T>;
  readonly children: (data: T) => ComponentChildren;
}

/** Shows the data, a placeholder, or the error. The shell reports an unreachable broker once for the whole page. */
export function WhenLoaded<T>({ loaded: { data, error }, children }: WhenLoadedProps<T>): VNode {
  const isStale = data !== undefined && statusOf(error) === 0;
  return (
    <>
      {error !== undefined && !isStale && <Notice kind="error">{error.message}</Notice>}
      {data !== undefined && statusOf(error) !== 404 && children(data)}
      {data === undefined && error === undefined && (
        <div class="loading" aria-busy="true">
          <span class="hidden">Loading</span>
        </div>
      )}
    </>
  );
}

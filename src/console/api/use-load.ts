import { useEffect, useRef, useState } from 'preact/hooks';
import { type Parameters, withQuery } from '../state/route.js';
import { useStore } from '../state/store.js';
import { asError, get, revision, statusOf } from './client.js';

export const POLL_MS = 2000;
export const ONCE = Infinity;

/** A slow request is repeated less often, so that an open console never keeps a large broker busy. */
const REST_PER_WORK = 4;
const MAX_REST_MS = 15_000;

/** After a failure, `data` is still the last result. Both are undefined during the first load. */
export interface Loaded<T> {
  readonly data?: T | undefined;
  readonly error?: Error | undefined;
}

/**
 * Loads now, after every action, and every `everyMs` while the page is visible.
 * @param key names what `load` loads; a result is never shown for another key
 */
export function useLoad<T>(
  key: string,
  load: (signal: AbortSignal, previous: T | undefined) => Promise<T>,
  everyMs: number = POLL_MS,
): Loaded<T> {
  const [state, setState] = useState<Loaded<T> & { readonly key: string }>({ key });
  const current: Loaded<T> = state.key === key ? state : {};
  const latest = useRef({ load, data: current.data });
  latest.current = { load, data: current.data };

  useEffect(() => {
    const stop = new AbortController();
    let timer: number | undefined;
    const run = async (): Promise<void> => {
      const startedAt = performance.now();
      const previous = latest.current.data;
      const result: Loaded<T> = await latest.current.load(stop.signal, previous).then(
        (data) => ({ data }),
        (thrown: unknown) => ({ data: previous, error: asError(thrown) }),
      );
      if (stop.signal.aborted) return;
      setState({ key, ...result });
      const restMs = Math.min((performance.now() - startedAt) * REST_PER_WORK, MAX_REST_MS);
      const waitMs = statusOf(result.error) === 0 ? POLL_MS : Math.max(everyMs, restMs);
      if (waitMs !== ONCE) timer = setTimeout(whenVisible, waitMs);
    };
    const whenVisible = (): void => {
      if (document.hidden) document.addEventListener('visibilitychange', run, { once: true, signal: stop.signal });
      else void run();
    };
    void run();
    return () => {
      stop.abort();
      clearTimeout(timer);
    };
  }, [key, everyMs, useStore(revision)]);

  return current;
}

export function useGet<T>(resource: string, query: Parameters = {}, everyMs: number = POLL_MS): Loaded<T> {
  return useLoad(withQuery(resource, query), (signal) => get<T>(resource, query, signal), everyMs);
}

import type { ClaimCheckSettings } from './claim-check.options.js';
import { parseKey } from './claim.js';
import { storeRequest } from './store-request.js';

const CONCURRENT_DELETES = 16;

/**
 * Deletes by age alone, so an orphan needs no table and no lock. It leaves the keys that a claim check has not made.
 * @returns how many objects it deleted
 */
export async function sweep(
  { store, timeoutMs }: ClaimCheckSettings,
  retainMs: number,
  signal: AbortSignal | undefined,
): Promise<number> {
  let deleted = 0;
  let failure: unknown;
  let cursor: string | undefined;
  do {
    const page = await storeRequest(timeoutMs, signal, (limited) => store.list(cursor, limited));
    const expired = page.objects.filter(({ key, ageMs }) => ageMs > Math.max(retainMs, retentionOf(key)));
    while (expired.length > 0) {
      const deletes = expired
        .splice(0, CONCURRENT_DELETES)
        .map(({ key }) => storeRequest(timeoutMs, signal, (limited) => store.delete(key, limited)));
      // One locked object must not keep those after it.
      for (const result of await Promise.allSettled(deletes))
        if (result.status === 'fulfilled') deleted += 1;
        else failure ??= result.reason;
    }
    cursor = page.next;
  } while (cursor !== undefined);
  if (failure !== undefined) throw failure;
  return deleted;
}

function retentionOf(key: string): number {
  return parseKey(key)?.retainMs ?? Infinity;
}

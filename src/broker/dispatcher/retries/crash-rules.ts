import type { Terms } from '../terms.js';
import type { DispatcherSettings } from '../../settings/index.js';

const DEFAULT_MAX_CRASHES = 5;
/** One crash may be any message's fault, and a second that of a process that cannot start. */
const MIN_CRASHES_FOR_MAX_ATTEMPTS = 3;
/** Most crashes are nobody's fault, such as a kill during a deploy, so the first check delays the others little. */
const FIRST_ISOLATION_MS = 1_000;
/** A cron method has no timeout to speak of, and its run may take hours. */
const MAX_ISOLATION_MS = 300_000;

type Limits = Pick<DispatcherSettings, 'maxAttempts' | 'maxCrashes' | 'timeoutMs'>;

/** The crashes in a row that make a message a dead letter. */
export function crashLimitOf({ maxCrashes = DEFAULT_MAX_CRASHES, maxAttempts = Infinity }: Limits): number {
  return Math.min(maxCrashes, Math.max(maxAttempts, MIN_CRASHES_FOR_MAX_ATTEMPTS));
}

/** How long the others wait for a suspect. The run that can make it a dead letter is alone until its call ends. */
export function isolationMsOf(crashes: number, limits: Limits): number {
  if (crashes + 1 >= crashLimitOf(limits)) return Infinity;
  return Math.min(crashes === 1 ? FIRST_ISOLATION_MS : MAX_ISOLATION_MS, limits.timeoutMs);
}

/** @param mayHaveFrozen whether another node may have taken over from a process that was only blocked */
export function crashText(terms: Terms, mayHaveFrozen: boolean): string {
  return `${terms.process} ended${mayHaveFrozen ? ' or was blocked past its lease' : ''}`;
}

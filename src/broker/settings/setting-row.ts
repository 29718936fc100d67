import { integer, text, textList, type SettingRule } from './setting.rule.js';
import { addressProblem, pathProblem, patternProblem } from './value-problems.js';

/** One row of the settings table. */
export interface Setting {
  readonly default?: string | number | boolean;
  readonly rule: SettingRule;
  /** One sentence, including the unit. */
  readonly meaning: string;
  /** Overrides the file too, unless the variable that is named after the setting's path is set. */
  readonly fallbackVariable?: string;
  /** Shown if there is no default. */
  readonly example?: string | number | boolean | object;
  /** Commented out in the example, because the presence of the setting changes behaviour. */
  readonly isOptIn?: boolean;
  /** The default is lower with little memory. The example comments it out, because a value would override that. */
  readonly followsMemory?: boolean;
}

export type SettingRows = Record<string, Setting>;

export const MAX_TIMER_MS = 2_147_483_647;
/** One day. Even with jitter, this is far below the timer limit. */
export const MAX_BACKOFF_MS = 86_400_000;
export const TIB = 2 ** 40;
export const DAY_MS = 86_400_000;
export const MAX_AGE_MS = 36_600 * DAY_MS;

export const ADDRESS = text('a host name or an IP address, without protocol and port', addressProblem);
export const PATH = text('a non-blank path without control characters', pathProblem);
export const PATTERNS = textList('a non-empty list of topic patterns', patternProblem);
export const RATE = integer(1, 1_000_000_000);

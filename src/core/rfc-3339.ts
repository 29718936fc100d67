const RFC_3339 = /^(\d{4}-\d\d-\d\d)T(?:[01]\d|2[0-3]):\d\d:\d\d(?:\.\d{1,9})?(?:Z|[+-]\d\d:\d\d)$/i;

/** Parses an RFC 3339 time with an offset. Undefined if the text is anything else. */
export function epochMsOf(text: string): number | undefined {
  const day = RFC_3339.exec(text)?.[1];
  const ms = Date.parse(text);
  // Date.parse turns 30 February into a day in March.
  return day !== undefined && !Number.isNaN(ms) && new Date(day).toISOString().startsWith(day) ? ms : undefined;
}

/** The unit of a number that is a time from 2001 to 2286 in another unit than epoch milliseconds. */
export function mistakenUnitOf(epochMs: number): 'seconds' | 'microseconds' | undefined {
  if (epochMs >= 1e9 && epochMs < 1e10) return 'seconds';
  return epochMs >= 1e15 && epochMs < Number.MAX_SAFE_INTEGER ? 'microseconds' : undefined;
}

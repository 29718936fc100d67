const UNITS = [
  ['d', 86_400_000],
  ['h', 3_600_000],
  ['min', 60_000],
  ['s', 1000],
] as const;

/** The two largest units, such as `2 h 5 min`. */
export function duration(ms: number): string {
  const index = UNITS.findIndex(([, size]) => ms >= size);
  const [large, small] = [UNITS[index], UNITS[index + 1]];
  if (large === undefined) return `${Math.max(0, Math.round(ms))} ms`;
  const rest = small === undefined ? 0 : Math.floor((ms % large[1]) / small[1]);
  return `${Math.floor(ms / large[1])} ${large[0]}${rest > 0 ? ` ${rest} ${small?.[0]}` : ''}`;
}

/** For example `5 s ago` or `in 2 min`. */
export function relative(atMs: number, nowMs: number): string {
  if (Math.abs(atMs - nowMs) < 1000) return 'now';
  return atMs < nowMs ? `${duration(nowMs - atMs)} ago` : `in ${duration(atMs - nowMs)}`;
}

const pad = (value: number): string => String(value).padStart(2, '0');

/** In the browser's time zone. */
export function clockTime(atMs: number): string {
  const date = new Date(atMs);
  return `${pad(date.getHours())}:${pad(date.getMinutes())}:${pad(date.getSeconds())}`;
}

/** In the browser's time zone, such as `2026-03-01 14:05:09`. */
export function dateTime(atMs: number): string {
  const date = new Date(atMs);
  return `${date.getFullYear()}-${pad(date.getMonth() + 1)}-${pad(date.getDate())} ${clockTime(atMs)}`;
}

/** The value of a `datetime-local` input. */
export function inputTime(atMs: number): string {
  return dateTime(atMs).replace(' ', 'T');
}

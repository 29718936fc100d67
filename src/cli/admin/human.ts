import { UNIT_MS } from './arguments.js';

/* Values as people read them. */

const SIZE_UNITS = ['B', 'KiB', 'MiB', 'GiB', 'TiB', 'PiB'];

export function size(bytes: number): string {
  const power = Math.min(Math.floor(Math.log2(Math.max(bytes, 1)) / 10), SIZE_UNITS.length - 1);
  return `${power === 0 ? bytes : (bytes / 1024 ** power).toFixed(1)} ${SIZE_UNITS[power]}`;
}

/** The two largest units, such as `2h5m`. */
export function age(ms: number): string {
  if (ms < UNIT_MS.s) return `${Math.max(0, Math.round(ms))}ms`;
  let rest = ms;
  const parts = (['d', 'h', 'm', 's'] as const).map((unit) => {
    const whole = Math.floor(rest / UNIT_MS[unit]);
    rest %= UNIT_MS[unit];
    return whole === 0 ? '' : `${whole}${unit}`;
  });
  const first = parts.findIndex((part) => part !== '');
  return parts.slice(first, first + 2).join('');
}

/** RFC 3339 in UTC, to the second. A log that another program wrote may hold a number that is no date. */
export function instant(epochMs: number | undefined): string | undefined {
  if (epochMs === undefined) return undefined;
  const date = new Date(epochMs);
  return Number.isNaN(date.getTime()) ? String(epochMs) : date.toISOString().replace(/\.\d+/, '');
}

export function amount(value: number): string {
  return value.toLocaleString('en-US');
}

export function counted(value: number, noun: string): string {
  return `${amount(value)} ${noun}${value === 1 ? '' : 's'}`;
}

/** Shortens a text without splitting a surrogate pair. */
export function cut(text: string, maxLength: number): string {
  return text.length <= maxLength ? text : `${text.slice(0, maxLength - 1).replace(/[\ud800-\udbff]$/, '')}…`;
}

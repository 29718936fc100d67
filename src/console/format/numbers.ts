const WHOLE = new Intl.NumberFormat('en-US', { maximumFractionDigits: 0 });
const SHORT = new Intl.NumberFormat('en-US', { notation: 'compact', maximumSignificantDigits: 3 });
const TENTHS = new Intl.NumberFormat('en-US', { maximumFractionDigits: 1 });
const BYTE_UNITS = ['B', 'KiB', 'MiB', 'GiB', 'TiB', 'PiB'];

export function count(value: number): string {
  return WHOLE.format(value);
}

/** For example `12.3K`. */
export function short(value: number): string {
  return SHORT.format(value);
}

export function rate(perSecond: number): string {
  return `${perSecond < 100 ? TENTHS.format(perSecond) : count(perSecond)}/s`;
}

/** For example `1 message` or `1,200 messages`. */
export function plural(value: number, noun: string): string {
  return `${count(value)} ${noun}${value === 1 ? '' : 's'}`;
}

export function bytes(value: number): string {
  const power = Math.min(Math.floor(Math.log2(Math.max(value, 1)) / 10), BYTE_UNITS.length - 1);
  return `${TENTHS.format(value / 1024 ** power)} ${BYTE_UNITS[power]}`;
}

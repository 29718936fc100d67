// A set of work as one bit per place in the order of `Owners`, in base64. Names would make a roster too large.

export function encodeHolds(places: readonly number[]): string {
  const bits = Buffer.alloc(Math.ceil(places.reduce((count, place) => Math.max(count, place + 1), 0) / 8));
  for (const place of places) bits[place >> 3] = (bits[place >> 3] ?? 0) | (1 << (place & 7));
  return bits.toString('base64');
}

/** @returns whether any of the sets has a place */
export function decodeHolds(sets: readonly string[]): (place: number) => boolean {
  const all = sets.map((text) => Buffer.from(text, 'base64'));
  return (place) => all.some((bits) => ((bits[place >> 3] ?? 0) & (1 << (place & 7))) !== 0);
}

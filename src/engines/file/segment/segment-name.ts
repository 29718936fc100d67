/** Segment file names are the base offset, padded to the number of digits of the largest int64. */
const OFFSET_DIGITS = 19;
const NAME = /^(\d{19})\.(mmm|idx)$/;
const MARKER_NAME = /^(\d{19})\.first$/;

/** `.mmm`: the messages. */
export function segmentFileName(baseOffset: number): string {
  return `${String(baseOffset).padStart(OFFSET_DIGITS, '0')}.mmm`;
}

/** `.idx`: the byte position of each message in the `.mmm` file with the same base offset. */
export function offsetIndexFileName(baseOffset: number): string {
  return `${String(baseOffset).padStart(OFFSET_DIGITS, '0')}.idx`;
}

/** @returns undefined if `name` is not a segment or index file name */
export function parseSegmentName(name: string): { baseOffset: number; kind: 'segment' | 'offset-index' } | undefined {
  const match = NAME.exec(name);
  if (match === null) return undefined;
  return { baseOffset: Number(match[1]), kind: match[2] === 'mmm' ? 'segment' : 'offset-index' };
}

/** `.first`: an empty file whose name is the first offset of a trimmed log. */
export function markerFileName(firstOffset: number): string {
  return `${String(firstOffset).padStart(OFFSET_DIGITS, '0')}.first`;
}

/** @returns the first offset, or undefined if `name` is not a marker file name */
export function parseMarkerName(name: string): number | undefined {
  const match = MARKER_NAME.exec(name);
  return match === null ? undefined : Number(match[1]);
}

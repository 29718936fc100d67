import { randomBytes } from 'node:crypto';
import { uuidv7 } from 'uuidv7';

/** The letters of one of the library's ids that are its time and its counter of 42 bits, which begins at random in each millisecond. They rise with each id. */
const HEAD_LENGTH = 28;
/** The two digits that come behind them here. */
const SEQUENCE = Array.from({ length: 256 }, (_, number) => number.toString(16).padStart(2, '0'));
/** The rest. */
const RANDOM_DIGITS = 6;
/** For a thousand ids at a time: to fetch them costs more than all the rest of one. */
const RANDOM_BYTES = (1_000 * RANDOM_DIGITS) / 2;

let head = '';
let headAtMs = Number.NaN;
let nextInSequence = 0;
let random = '';
let nextRandom = 0;

/**
 * A UUIDv7 (RFC 9562, with a counter of 50 bits; 66 bits are left to chance). Those of one process rise in the order in which they are made. Up to 256 of one millisecond share their
 * head, which is spelled once.
 */
export function messageId(): string {
  const nowMs = Date.now();
  if (nowMs !== headAtMs || nextInSequence === SEQUENCE.length) {
    head = uuidv7().slice(0, HEAD_LENGTH);
    headAtMs = nowMs;
    nextInSequence = 0;
  }
  if (nextRandom === random.length) {
    random = randomBytes(RANDOM_BYTES).toString('hex');
    nextRandom = 0;
  }
  const tail = `${SEQUENCE[nextInSequence]}${random.slice(nextRandom, nextRandom + RANDOM_DIGITS)}`;
  nextInSequence += 1;
  nextRandom += RANDOM_DIGITS;
  return head + tail;
}

export { DeadLetterLog, matches, MAX_SCAN_BYTES, readUnlessTrimmed } from './dead-letter-log.js';
export { DeadLetterLogs } from './dead-letter-logs.js';
export { DeadLettersService } from './dead-letters.service.js';
export { lettersDeletedUntil, trimNotingLetters } from './deleted-letters.js';
export type { OffsetRange } from './letter-states.js';

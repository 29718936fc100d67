import type { MessageOutcome } from '../../../admin-api/index.js';
import { CLOCK_SKEW_MS } from '../../../common/async/index.js';
import { readStored, type StoredDeadLetter } from '../../../message/index.js';
import type { DeadLetterLog } from '../../management/index.js';
import { type AskedMessage, shortError } from './asked-message.js';

export type Finding = Omit<MessageOutcome, 'dispatcher'>;

export interface Letters {
  readonly log: DeadLetterLog;
  /** No deleted letter is later than this time. */
  readonly deletedUntil: () => Promise<number>;
}

export function unknown(detail: string): Finding {
  return { outcome: 'unknown', detail };
}

export function letterOutcomeOf(log: DeadLetterLog, offset: number, { reason, attempts }: StoredDeadLetter): Finding {
  const deadLetter = { offset, state: log.states.stateOf(offset) };
  return { outcome: 'dead-letter', error: shortError(reason), attempts, deadLetter };
}

/**
 * What the dead letters say about finished messages of one topic. Call it after reading the checkpoint, because a
 * letter is stored before the checkpoint passes its message.
 * @returns by offset. A message that is missing certainly has no dead letter.
 */
export async function findLastLetters(
  { log, deletedUntil }: Letters,
  topic: string,
  messages: readonly AskedMessage[],
  budget: { bytes: number },
): Promise<ReadonlyMap<number, Finding>> {
  const findings = new Map<number, Finding>();
  if (messages.length === 0 || log.nextOffset === 0) return findings;
  const times = new Map(messages.map(({ offset, timestamp }) => [offset, timestamp]));
  let doubt: string | undefined;
  let from = await log.startOf({ since: Math.min(...messages.map(earliestLetterMs)) });
  // A failed redrive stores a new letter and then marks the old one, perhaps while this scan runs.
  for (let mayHaveLater = true; mayHaveLater;) {
    mayHaveLater = false;
    await log.refresh();
    const to = log.nextOffset;
    from = await log.scan({ from, to, budget }, (offset, letter) => {
      if (letter === undefined) doubt = 'a dead letter that may be its own is unreadable';
      if (letter?.topic !== topic || !times.has(letter.offset)) return true;
      // A restored topic uses its offsets again.
      if (readStored(letter.message)?.timestamp !== times.get(letter.offset)) return true;
      findings.set(letter.offset, letterOutcomeOf(log, offset, letter));
      mayHaveLater ||= log.states.stateOf(offset) === 'redriven';
      return true;
    });
    if (from < to) doubt = 'there are too many later dead letters to read; search them for this message';
  }

  const deletedUntilMs = await deletedUntil();
  for (const message of messages) {
    const { offset } = message;
    const { deadLetter } = findings.get(offset) ?? {};
    if (deadLetter !== undefined && deadLetter.state !== 'redriven') continue;
    if (doubt !== undefined) findings.set(offset, { ...unknown(doubt), deadLetter });
    else if (deadLetter !== undefined) findings.set(offset, { outcome: 'handled', deadLetter });
    else if (earliestLetterMs(message) <= deletedUntilMs)
      findings.set(offset, unknown('dead letters of its time have been deleted'));
  }
  return findings;
}

/** Another node's clock may have dated the letter. */
function earliestLetterMs({ timestamp = 0 }: AskedMessage): number {
  return Math.max(0, timestamp - CLOCK_SKEW_MS);
}

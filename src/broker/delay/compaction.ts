import { setImmediate } from 'node:timers/promises';
import type { WaitSignal } from '../../common/async/index.js';
import { ErrorCode, type LogEntry, MmmqError } from '../../core/index.js';
import { type DelayJournal, READ_LIMITS } from './delay-journal.js';
import { decodeRecord, type EncodedRecord, encodeRecord, messageIn } from './delay-record.js';
import type { DelayState } from './delay-state.js';

/** The additional fields of a `move` record, its entry header and its index position. */
const MOVE_EXTRA_BYTES = 64;

/** Whether at least half of the log is garbage. Each byte is thus copied once per byte freed, at most. */
export function needsCompaction(state: DelayState, minBytes: number): boolean {
  return state.garbageBytes >= Math.max(minBytes, state.index.bytes);
}

/**
 * A round that runs out of space frees nothing, and would leave a full disk to every topic.
 * @throws {MmmqError} DISK_FULL
 */
export function assertSpaceForCopies({ index }: DelayState, freeBytes: number = Infinity): void {
  const neededBytes = index.bytes + index.size * MOVE_EXTRA_BYTES;
  if (neededBytes <= freeBytes) return;
  const reason = `copying the pending messages needs ${neededBytes} bytes, but ${freeBytes} are free; add disk space`;
  throw new MmmqError(ErrorCode.DISK_FULL, reason);
}

/**
 * Copies the pending messages to the end of the log and trims what precedes the copies. Publishes, cancellations and
 * releases continue meanwhile. An interrupted round is not resumed, so no message is copied twice within one.
 */
export async function compact(journal: DelayJournal, stop: WaitSignal): Promise<void> {
  const { log } = journal;
  const { offset: round } = await journal.write({ kind: 'compact' });
  for (let next = log.firstOffset; next < round && journal.state.index.size > 0;) {
    const entries = await log.read(next, { ...READ_LIMITS, maxCount: Math.min(READ_LIMITS.maxCount, round - next) });
    next += entries.length;
    if (stop.aborted || journal.state.round !== round) return;
    const moves = entries.flatMap((entry) => moveOf(entry, journal.state, round));
    const { failure } = moves.length === 0 ? { failure: undefined } : await journal.appendMessages(moves);
    if (failure !== undefined) throw failure;
    await setImmediate();
  }
  await journal.write({ kind: 'compacted', round });
  await trimCompacted(journal);
}

/** Also finishes a compaction that a crash interrupted before its trim. */
export async function trimCompacted({ log, state }: DelayJournal): Promise<void> {
  if (state.compactedTo <= log.firstOffset) return;
  await log.trim(state.index.size === 0 ? state.nextOffset : state.compactedTo);
}

function moveOf({ offset, payload }: LogEntry, { index }: DelayState, round: number): EncodedRecord[] {
  if (payload === undefined) return [];
  const record = decodeRecord(payload, offset);
  if (record.kind !== 'hold' && record.kind !== 'move') return [];
  const { topic, id, deliverAt } = record;
  const seq = record.kind === 'hold' ? offset : record.seq;
  const pending = index.get(topic, id, seq);
  if (pending?.offset !== offset) return [];
  return [encodeRecord({ kind: 'move', topic, id, deliverAt, seq, round, from: pending.from }, messageIn(payload))];
}

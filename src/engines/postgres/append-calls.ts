import { byteaArray, textArray } from './array-values.js';
import { idArray, type NewEntries, withEarlyRelease } from './entries.js';
import type { Statement } from './pipeline.js';
import type { TopicCall } from './shared-transactions.js';
import { IS_AHEAD } from './staged-rows.js';

export interface AppendCall extends TopicCall, Pick<NewEntries, 'payloads' | 'ids' | 'checkedTo'> {
  readonly checksums: readonly (number | undefined)[];
  readonly releasesEarly: boolean;
  /** If set, nothing is stored while the topic has waiting rows in `staged`, from this id on. */
  readonly stagedFloor: number | undefined;
}

const STAGED_TOPICS = `ARRAY(SELECT id FROM topics WHERE id = ANY ($1::integer[])
  AND name = ANY (ARRAY(SELECT DISTINCT staged.topic FROM staged WHERE ${IS_AHEAD} AND staged.id >= $8)))`;

/**
 * The entries of all topics are in the same arrays, and each topic has a slice. It is one statement, so the server has
 * the whole request before it takes a lock. `append` gets its topic from the locked head, so a skipped one is left out.
 * A topic with waiting rows in `staged` is skipped too.
 */
const APPEND_ALL = `SELECT appended.*, place
  FROM unnest($1::integer[], $2::integer[], $3::integer[], $4::bigint[])
      WITH ORDINALITY AS given (topic, low, high, checked_to, place),
    LATERAL (SELECT topic_id FROM heads WHERE topic_id = topic AND topic_id <> ALL (${STAGED_TOPICS})
      ORDER BY next_offset DESC LIMIT 1 FOR UPDATE SKIP LOCKED) head,
    append(head.topic_id, ($5::bytea[])[low:high], ($6::integer[])[low:high], ($7::bytea[])[low:high], checked_to, NULL)
      appended`;

/** The transaction releases its locks early if one of the appends would. */
export function combineAppends(schema: string, calls: readonly AppendCall[]): Statement[] {
  const lows: number[] = [];
  const highs: number[] = [];
  let count = 0;
  for (const { payloads } of calls) {
    lows.push(count + 1);
    count += payloads.length;
    highs.push(count);
  }
  const statement = {
    text: APPEND_ALL,
    values: [
      textArray(calls.map(({ topicId }) => topicId)),
      textArray(lows),
      textArray(highs),
      textArray(calls.map(({ checkedTo }) => checkedTo)),
      byteaArray(calls.flatMap(({ payloads }) => payloads)).value,
      textArray(calls.flatMap(({ checksums }) => checksums)),
      idArray(calls.flatMap(({ payloads, ids }) => payloads.map((_, index) => ids?.[index]))),
      Math.min(...calls.map(({ stagedFloor }) => stagedFloor ?? Number.MAX_SAFE_INTEGER)),
    ],
  };
  const contended = calls.find(({ releasesEarly }) => releasesEarly);
  return contended === undefined ? [statement] : withEarlyRelease(schema, contended.topicId, statement);
}

import { textArray } from './array-values.js';
import type { Database } from './database.js';
import type { Row, Statement } from './pipeline.js';
import { changeOf, type PostgresControlStore } from './postgres.control-store.js';
import type { PostgresTopicLog } from './postgres.topic-log.js';

/** Extends the timeout for a list of all topics. */
export const ALL_TOPICS_BYTES: number = 30 * 1024 * 1024;

/**
 * A log still has its history if neither end has moved back, and the last entry that the node has seen is in its place.
 * A stored message contains its timestamp, so another one has another checksum. Of a trimmed entry, only the position
 * is left.
 */
const FIRST_CHANGED_LOG = `SELECT 'topic', seen.name, NULL, NULL::bigint
  FROM unnest($1::integer[], $2::text[], $3::bigint[], $4::bigint[], $5::bigint[], $6::integer[])
    AS seen (id, name, first_offset, next_offset, next_position, checksum)
  WHERE NOT EXISTS (
    SELECT FROM heads h LEFT JOIN messages m ON m.topic_id = h.topic_id AND m.log_offset = seen.next_offset - 1
    WHERE h.topic_id = seen.id AND (SELECT name FROM topics WHERE id = seen.id) = seen.name
      AND h.first_offset >= seen.first_offset AND h.next_offset >= seen.next_offset
      AND (h.first_offset <> seen.next_offset OR h.first_position = seen.next_position)
      AND (m.checksum <> seen.checksum OR m.log_position + 8 + octet_length(m.payload) <> seen.next_position)
        IS NOT TRUE
    OFFSET 0)
  LIMIT 1`;

export interface History {
  readonly incarnation: string;
  /** What the node has seen, and the database no longer has. */
  readonly lost: string | undefined;
}

/** Compares everything that a node has seen with the database, which may have grown again since a loss. */
export async function compareHistory(
  database: Database,
  logs: readonly PostgresTopicLog[],
  control: PostgresControlStore,
): Promise<History> {
  const column = (of: (log: PostgresTopicLog) => string | number | undefined): string => textArray(logs.map(of));
  const statement: Statement = {
    text: `SELECT 'cluster', ${database.incarnationSql}, NULL, control_version FROM cluster
      UNION ALL (${FIRST_CHANGED_LOG})
      UNION ALL SELECT 'control', key COLLATE "default", value, version FROM control`,
    values: [
      column(({ id }) => id),
      column(({ topic }) => topic),
      column(({ firstOffset }) => firstOffset),
      column(({ next }) => next.offset),
      column(({ next }) => next.position),
      column(({ next }) => next.checksum),
    ],
  };
  const rows = await database.probe('poll', statement, ALL_TOPICS_BYTES);
  const ofKind = (wanted: string): Row[] => rows.filter(([kind]) => kind === wanted);
  const [[, incarnation, , version]] = ofKind('cluster') as [Row];
  const topic = ofKind('topic')[0]?.[1];
  const lostControl = control.isPastOf(Number(version), ofKind('control').map(changeOf))
    ? undefined
    : 'control entries';
  return { incarnation: incarnation as string, lost: topic === undefined ? lostControl : `messages of topic ${topic}` };
}

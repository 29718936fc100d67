import { LOGS } from './0001-logs.sql.js';
import { NEWEST_HEAD } from './0002-newest-head.sql.js';

export const EARLY_RELEASE_VERSION = -6;

/** The text of a released function, with one passage replaced. */
function revised(migration: string, name: string, passage: string, replacement: string): string {
  const end = 'END $f$;\n';
  const from = migration.indexOf(` FUNCTION ${name}(`);
  const text = migration.slice(from, migration.indexOf(end, from) + end.length);
  return `CREATE OR REPLACE${text.replace(passage, replacement)}`;
}

/**
 * Lets an append commit asynchronously, which releases its topic's lock before the WAL is flushed. Its entries are then
 * visible while a crash can still take them back. So the append marks the head, and a poll that finds such a head waits
 * for the flush. That happens in `changes`, so it also protects nodes that do not know this migration.
 *
 * A synchronous append clears the mark, because it is visible only after the flush of all earlier ones.
 */
export const EARLY_RELEASE: string = [
  // Only a transaction that has written WAL waits at its commit. This row lock writes some, needs no disk space and
  // blocks no other call. Every role that polls must be able to call it, and it runs with the caller's privileges.
  `
ALTER TABLE heads ADD is_early boolean NOT NULL DEFAULT false;

-- Makes this transaction's commit wait for all commits that it has seen.
CREATE FUNCTION await_flush(p_topic integer) RETURNS void LANGUAGE plpgsql AS $f$
BEGIN
  PERFORM FROM topics WHERE id = p_topic FOR KEY SHARE;
END $f$;
GRANT EXECUTE ON FUNCTION await_flush TO PUBLIC;
`,
  revised(
    NEWEST_HEAD,
    'append',
    'changed_by = pg_current_xact_id()\n',
    "changed_by = pg_current_xact_id(),\n    is_early = current_setting('synchronous_commit') = 'off'\n",
  ),
  // The poll must not wait for an absent standby. The node does that afterwards, in a call of its own.
  // A console that only reads cannot lock a row.
  revised(
    LOGS,
    'changes',
    '  IF cardinality(v_heads) > 0 THEN\n',
    `  IF cardinality(v_heads) > 0 THEN
    PERFORM set_config('synchronous_commit', 'local', true), await_flush(topic_id)
    FROM (SELECT topic_id FROM unnest(v_heads) WHERE is_early LIMIT 1) early
    WHERE current_setting('transaction_read_only') = 'off';
`,
    // `StagedFloor` says why. A node that does not set the floor searches all rows.
  ).replace(
    'rejection IS NULL ORDER BY id DESC',
    `rejection IS NULL
      AND id >= coalesce(nullif(current_setting('mmmq.staged_floor', true), ''), '0')::bigint
      ORDER BY id DESC`,
  ),
].join('');

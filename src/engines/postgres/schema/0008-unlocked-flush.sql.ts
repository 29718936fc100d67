export const UNLOCKED_FLUSH_VERSION = -8;

/**
 * The poll calls `await_flush`, which locks a row of `topics` only in order to write WAL. If another session had locked
 * that row, the poll would wait, and all topics with it. Any row serves the purpose, so it prefers a free one.
 */
export const UNLOCKED_FLUSH: string = `
CREATE OR REPLACE FUNCTION await_flush(p_topic integer) RETURNS void LANGUAGE plpgsql AS $f$
BEGIN
  PERFORM FROM topics WHERE id = p_topic FOR KEY SHARE SKIP LOCKED;
  IF NOT FOUND THEN PERFORM FROM topics LIMIT 1 FOR KEY SHARE SKIP LOCKED; END IF;
  IF NOT FOUND THEN PERFORM FROM topics WHERE id = p_topic FOR KEY SHARE; END IF;
END $f$;
`;

/**
 * The conditional append of job queues. It is applied when queues first use the schema. A released migration never
 * changes.
 *
 * A node names the end of the log that it has seen by its offset, its position and the checksum of the entry before it.
 * The advisory locks have the sequence's oid as their first key. Lock 1 covers an append, and lock 2 is the line of the
 * nodes that wait for a turn. Unlike a row lock, they let a refused append commit without a disk write.
 */
export const QUEUES: string = `
-- When the current turn ends, in microseconds. A sequence leaves no dead rows, and shows a change before its commit.
CREATE SEQUENCE queue_turn MINVALUE 0;

CREATE UNLOGGED TABLE queue_nodes (
  id uuid PRIMARY KEY,
  clients text NOT NULL,
  expires_at timestamptz NOT NULL
);

CREATE FUNCTION clock_us() RETURNS bigint LANGUAGE sql
AS $f$ SELECT (extract(epoch FROM clock_timestamp()) * 1000000)::bigint $f$;

-- No turn lasts five seconds. One that ends later began while the clock was ahead.
CREATE FUNCTION is_queue_turn_taken() RETURNS boolean LANGUAGE plpgsql AS $f$
BEGIN
  RETURN (SELECT last_value - clock_us() BETWEEN 0 AND 5000000 FROM queue_turn);
END $f$;

-- The ends of the log, and whether it continues what the node has seen.
CREATE FUNCTION queues_head(p_offset bigint, p_position bigint, p_checksum integer)
RETURNS jsonb LANGUAGE plpgsql STABLE AS $f$
DECLARE
  v_head heads;
BEGIN
  -- A standby that is still catching up would look like a server that has lost commits.
  IF pg_is_in_recovery() THEN RAISE EXCEPTION 'the server is read-only, and the URL must lead to the primary'; END IF;
  SELECT * INTO v_head FROM heads WHERE topic_id = (SELECT id FROM topics WHERE name = '@queues')
  ORDER BY next_offset DESC LIMIT 1;
  IF NOT FOUND OR (SELECT is_importing FROM cluster WHERE is_only) THEN
    RAISE undefined_table USING MESSAGE = 'the schema has no job queues';
  END IF;
  RETURN jsonb_build_object(
    'topic', v_head.topic_id,
    'first', jsonb_build_object('offset', v_head.first_offset, 'position', v_head.first_position),
    'next', jsonb_build_object('offset', v_head.next_offset, 'position', v_head.next_position, 'checksum',
      (SELECT checksum FROM messages WHERE topic_id = v_head.topic_id AND log_offset = v_head.next_offset - 1)),
    'isContinued', v_head.next_offset >= p_offset
      AND (v_head.first_offset <> p_offset OR v_head.first_position = p_position)
      AND (SELECT checksum <> p_checksum OR log_position + 8 + octet_length(payload) <> p_position
        FROM messages WHERE topic_id = v_head.topic_id AND log_offset = p_offset - 1) IS NOT TRUE,
    'nowMs', clock_us() / 1000,
    'hasStandby', current_setting('synchronous_standby_names') <> '');
END $f$;

-- The head as a row without an offset, then entries. It is STABLE, so all rows come from one snapshot.
CREATE FUNCTION read_queues(
  p_offset bigint, p_position bigint, p_checksum integer, p_from bigint, p_to bigint, p_max_bytes bigint
) RETURNS TABLE (o_offset bigint, o_checksum integer, o_payload text) LANGUAGE plpgsql STABLE AS $f$
DECLARE
  v_head jsonb := queues_head(p_offset, p_position, p_checksum);
BEGIN
  RETURN QUERY SELECT NULL::bigint, NULL::integer, v_head::text;
  IF p_from < (v_head -> 'next' -> 'offset')::bigint THEN
    RETURN QUERY SELECT * FROM read_entries((v_head -> 'topic')::integer, p_from, p_to, p_max_bytes);
  END IF;
END $f$;

-- Appends if the log ends as the node has seen it, and no other node has or awaits a turn. A NULL turn ignores turns.
CREATE FUNCTION append_queues(
  p_offset bigint, p_position bigint, p_checksum integer,
  p_turn bigint, p_payloads bytea[], p_checksums integer[], p_id bytea
) RETURNS jsonb LANGUAGE plpgsql AS $f$
DECLARE
  v_key integer := 'queue_turn'::regclass::oid::integer;
  v_head jsonb;
  v_position bigint;
BEGIN
  PERFORM pg_advisory_xact_lock(v_key, 1);
  v_head := queues_head(p_offset, p_position, p_checksum);
  IF p_turn = (SELECT last_value FROM queue_turn) THEN
    PERFORM setval('queue_turn', 0);
  ELSIF p_turn IS NOT NULL AND (is_queue_turn_taken() OR NOT pg_try_advisory_xact_lock(v_key, 2)) THEN
    RETURN v_head || '{"isTurnTaken": true}';
  END IF;
  IF NOT (v_head -> 'isContinued')::boolean OR (v_head -> 'next' -> 'offset')::bigint <> p_offset THEN
    RETURN v_head;
  END IF;
  SELECT o_next_position INTO v_position
  FROM append((v_head -> 'topic')::integer, p_payloads, p_checksums, ARRAY[p_id], NULL, NULL);
  PERFORM pg_notify('mmmq_queues_' || 'queue_turn'::regclass::oid, (p_offset + cardinality(p_payloads))::text);
  RETURN v_head || jsonb_build_object('storedTo', v_position);
END $f$;

-- Returns no row if the log is not the one that the node has seen.
CREATE FUNCTION trim_queues(
  p_offset bigint, p_position bigint, p_checksum integer, p_to bigint, p_max_count integer, p_max_bytes bigint
) RETURNS TABLE (o_first_offset bigint, o_first_position bigint, o_bytes bigint) LANGUAGE plpgsql AS $f$
DECLARE
  v_head jsonb := queues_head(p_offset, p_position, p_checksum);
BEGIN
  IF (v_head -> 'isContinued')::boolean THEN
    RETURN QUERY SELECT * FROM trim_log((v_head -> 'topic')::integer, p_to, p_max_count, p_max_bytes);
  END IF;
END $f$;

-- Waits in line, and returns the turn. Nothing has to end a turn, so a node that dies with one delays the others once.
CREATE FUNCTION await_queue_turn(p_turn_ms integer) RETURNS bigint LANGUAGE plpgsql AS $f$
DECLARE
  v_key integer := 'queue_turn'::regclass::oid::integer;
BEGIN
  PERFORM pg_advisory_xact_lock(v_key, 2);
  WHILE is_queue_turn_taken() LOOP PERFORM pg_sleep(0.001); END LOOP;
  PERFORM pg_advisory_xact_lock(v_key, 1);
  SET LOCAL synchronous_commit = off;
  RETURN setval('queue_turn', clock_us() + p_turn_ms * 1000);
END $f$;

CREATE FUNCTION end_queue_turn(p_turn bigint) RETURNS void LANGUAGE plpgsql AS $f$
BEGIN
  PERFORM pg_advisory_xact_lock('queue_turn'::regclass::oid::integer, 1);
  SET LOCAL synchronous_commit = off;
  PERFORM setval('queue_turn', 0) FROM queue_turn WHERE last_value = p_turn;
END $f$;
`;

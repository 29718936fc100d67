-- The schema of the PostgreSQL engine and of job queues after all migrations, sorted by name.
-- Do not edit it. To regenerate it, run: UPDATE_SCHEMA_DUMP=1 npm run jest -- schema-dump

CREATE SEQUENCE epochs AS bigint INCREMENT 1 MINVALUE 1 MAXVALUE 9223372036854775807 START 1 CACHE 1;

CREATE SEQUENCE job_queue_ids AS bigint INCREMENT 1 MINVALUE 1 MAXVALUE 9223372036854775807 START 1 CACHE 1;

CREATE UNLOGGED SEQUENCE lease_1 AS bigint INCREMENT 1 MINVALUE 1 MAXVALUE 9223372036854775807 START 1 CACHE 1;

CREATE UNLOGGED SEQUENCE lease_10 AS bigint INCREMENT 1 MINVALUE 1 MAXVALUE 9223372036854775807 START 1 CACHE 1;

CREATE UNLOGGED SEQUENCE lease_11 AS bigint INCREMENT 1 MINVALUE 1 MAXVALUE 9223372036854775807 START 1 CACHE 1;

CREATE UNLOGGED SEQUENCE lease_12 AS bigint INCREMENT 1 MINVALUE 1 MAXVALUE 9223372036854775807 START 1 CACHE 1;

CREATE UNLOGGED SEQUENCE lease_13 AS bigint INCREMENT 1 MINVALUE 1 MAXVALUE 9223372036854775807 START 1 CACHE 1;

CREATE UNLOGGED SEQUENCE lease_14 AS bigint INCREMENT 1 MINVALUE 1 MAXVALUE 9223372036854775807 START 1 CACHE 1;

CREATE UNLOGGED SEQUENCE lease_15 AS bigint INCREMENT 1 MINVALUE 1 MAXVALUE 9223372036854775807 START 1 CACHE 1;

CREATE UNLOGGED SEQUENCE lease_16 AS bigint INCREMENT 1 MINVALUE 1 MAXVALUE 9223372036854775807 START 1 CACHE 1;

CREATE UNLOGGED SEQUENCE lease_17 AS bigint INCREMENT 1 MINVALUE 1 MAXVALUE 9223372036854775807 START 1 CACHE 1;

CREATE UNLOGGED SEQUENCE lease_18 AS bigint INCREMENT 1 MINVALUE 1 MAXVALUE 9223372036854775807 START 1 CACHE 1;

CREATE UNLOGGED SEQUENCE lease_19 AS bigint INCREMENT 1 MINVALUE 1 MAXVALUE 9223372036854775807 START 1 CACHE 1;

CREATE UNLOGGED SEQUENCE lease_2 AS bigint INCREMENT 1 MINVALUE 1 MAXVALUE 9223372036854775807 START 1 CACHE 1;

CREATE UNLOGGED SEQUENCE lease_20 AS bigint INCREMENT 1 MINVALUE 1 MAXVALUE 9223372036854775807 START 1 CACHE 1;

CREATE UNLOGGED SEQUENCE lease_21 AS bigint INCREMENT 1 MINVALUE 1 MAXVALUE 9223372036854775807 START 1 CACHE 1;

CREATE UNLOGGED SEQUENCE lease_22 AS bigint INCREMENT 1 MINVALUE 1 MAXVALUE 9223372036854775807 START 1 CACHE 1;

CREATE UNLOGGED SEQUENCE lease_23 AS bigint INCREMENT 1 MINVALUE 1 MAXVALUE 9223372036854775807 START 1 CACHE 1;

CREATE UNLOGGED SEQUENCE lease_24 AS bigint INCREMENT 1 MINVALUE 1 MAXVALUE 9223372036854775807 START 1 CACHE 1;

CREATE UNLOGGED SEQUENCE lease_25 AS bigint INCREMENT 1 MINVALUE 1 MAXVALUE 9223372036854775807 START 1 CACHE 1;

CREATE UNLOGGED SEQUENCE lease_26 AS bigint INCREMENT 1 MINVALUE 1 MAXVALUE 9223372036854775807 START 1 CACHE 1;

CREATE UNLOGGED SEQUENCE lease_27 AS bigint INCREMENT 1 MINVALUE 1 MAXVALUE 9223372036854775807 START 1 CACHE 1;

CREATE UNLOGGED SEQUENCE lease_28 AS bigint INCREMENT 1 MINVALUE 1 MAXVALUE 9223372036854775807 START 1 CACHE 1;

CREATE UNLOGGED SEQUENCE lease_29 AS bigint INCREMENT 1 MINVALUE 1 MAXVALUE 9223372036854775807 START 1 CACHE 1;

CREATE UNLOGGED SEQUENCE lease_3 AS bigint INCREMENT 1 MINVALUE 1 MAXVALUE 9223372036854775807 START 1 CACHE 1;

CREATE UNLOGGED SEQUENCE lease_30 AS bigint INCREMENT 1 MINVALUE 1 MAXVALUE 9223372036854775807 START 1 CACHE 1;

CREATE UNLOGGED SEQUENCE lease_31 AS bigint INCREMENT 1 MINVALUE 1 MAXVALUE 9223372036854775807 START 1 CACHE 1;

CREATE UNLOGGED SEQUENCE lease_32 AS bigint INCREMENT 1 MINVALUE 1 MAXVALUE 9223372036854775807 START 1 CACHE 1;

CREATE UNLOGGED SEQUENCE lease_4 AS bigint INCREMENT 1 MINVALUE 1 MAXVALUE 9223372036854775807 START 1 CACHE 1;

CREATE UNLOGGED SEQUENCE lease_5 AS bigint INCREMENT 1 MINVALUE 1 MAXVALUE 9223372036854775807 START 1 CACHE 1;

CREATE UNLOGGED SEQUENCE lease_6 AS bigint INCREMENT 1 MINVALUE 1 MAXVALUE 9223372036854775807 START 1 CACHE 1;

CREATE UNLOGGED SEQUENCE lease_7 AS bigint INCREMENT 1 MINVALUE 1 MAXVALUE 9223372036854775807 START 1 CACHE 1;

CREATE UNLOGGED SEQUENCE lease_8 AS bigint INCREMENT 1 MINVALUE 1 MAXVALUE 9223372036854775807 START 1 CACHE 1;

CREATE UNLOGGED SEQUENCE lease_9 AS bigint INCREMENT 1 MINVALUE 1 MAXVALUE 9223372036854775807 START 1 CACHE 1;

CREATE SEQUENCE queue_last_read AS bigint INCREMENT 1 MINVALUE 0 MAXVALUE 9223372036854775807 START 0 CACHE 1;

CREATE SEQUENCE queue_turn AS bigint INCREMENT 1 MINVALUE 0 MAXVALUE 9223372036854775807 START 0 CACHE 1;

CREATE TABLE broker_version (
  version integer NOT NULL,
  CONSTRAINT broker_version_pkey PRIMARY KEY (version)
);

CREATE TABLE claims (
  topic_id integer NOT NULL,
  name text COLLATE "C" NOT NULL,
  owner uuid,
  epoch bigint,
  revision bigint NOT NULL DEFAULT 0,
  next_offset bigint,
  state bytea,
  CONSTRAINT claims_pkey PRIMARY KEY (topic_id, name)
) WITH (fillfactor=70, vacuum_truncate=false);
CREATE INDEX claims_owner ON claims USING btree (owner);

CREATE TABLE cluster (
  is_only boolean NOT NULL DEFAULT true,
  control_version bigint NOT NULL DEFAULT 0,
  claims_version bigint NOT NULL DEFAULT 0,
  import_id text,
  is_importing boolean NOT NULL DEFAULT false,
  CONSTRAINT cluster_is_only_check CHECK (is_only),
  CONSTRAINT cluster_pkey PRIMARY KEY (is_only)
);

CREATE TABLE control (
  key text COLLATE "C" NOT NULL,
  value text,
  version bigint NOT NULL,
  CONSTRAINT control_pkey PRIMARY KEY (key),
  CONSTRAINT control_version_key UNIQUE (version)
);

CREATE TABLE heads (
  topic_id integer NOT NULL,
  first_offset bigint NOT NULL,
  next_offset bigint NOT NULL,
  first_position bigint NOT NULL DEFAULT 0,
  next_position bigint NOT NULL DEFAULT 0,
  changed_by xid8 NOT NULL DEFAULT pg_current_xact_id(),
  is_early boolean NOT NULL DEFAULT false,
  CONSTRAINT heads_pkey PRIMARY KEY (topic_id, next_offset)
) WITH (vacuum_truncate=false);
CREATE INDEX heads_changed_by ON heads USING btree (changed_by);

CREATE TABLE job_conversion (
  key text COLLATE "C" NOT NULL,
  place text COLLATE "C" NOT NULL,
  bytes bigint NOT NULL,
  change text NOT NULL,
  CONSTRAINT job_conversion_pkey PRIMARY KEY (key),
  CONSTRAINT job_conversion_place_key UNIQUE (place)
);

CREATE TABLE job_groups (
  queue_id bigint NOT NULL,
  turn bigint,
  window_end double precision,
  window_from double precision,
  window_starts bigint NOT NULL,
  is_open boolean NOT NULL,
  key text COLLATE "C" NOT NULL,
  turn_list bigint GENERATED ALWAYS AS (
CASE
    WHEN turn IS NOT NULL THEN queue_id * 2 + is_open::integer
    ELSE NULL::bigint
END) STORED,
  window_list bigint GENERATED ALWAYS AS (
CASE
    WHEN window_end IS NOT NULL THEN queue_id
    ELSE NULL::bigint
END) STORED,
  CONSTRAINT job_groups_pkey PRIMARY KEY (queue_id, key)
) WITH (vacuum_truncate=false, autovacuum_vacuum_scale_factor=0.05);
CREATE INDEX job_groups_by_window ON job_groups USING btree (window_list, window_end) WHERE window_list IS NOT NULL;
CREATE INDEX job_groups_by_window_from ON job_groups USING btree ((- window_list), window_from) WHERE window_from IS NOT NULL;
CREATE INDEX job_groups_in_turn ON job_groups USING btree (turn_list, turn) WHERE turn_list IS NOT NULL;

CREATE TABLE job_intake (
  id bigint NOT NULL GENERATED BY DEFAULT AS IDENTITY,
  xid xid8 NOT NULL DEFAULT pg_current_xact_id(),
  queue_key text COLLATE "C" NOT NULL,
  call text,
  CONSTRAINT job_intake_pkey PRIMARY KEY (queue_key, xid, id)
) WITH (vacuum_truncate=false, autovacuum_vacuum_scale_factor=0, autovacuum_vacuum_threshold=2000);
CREATE INDEX job_intake_by_id ON job_intake USING btree (id);

CREATE UNLOGGED TABLE job_nodes (
  id uuid NOT NULL,
  clients text NOT NULL,
  expires_at timestamp with time zone NOT NULL,
  CONSTRAINT job_nodes_pkey PRIMARY KEY (id)
);

CREATE TABLE job_notes (
  queue_id bigint NOT NULL,
  score double precision NOT NULL,
  seq bigint NOT NULL,
  version bigint NOT NULL,
  owner text COLLATE "C" NOT NULL,
  name text COLLATE "C" NOT NULL,
  key text COLLATE "C" NOT NULL,
  list text COLLATE "C" NOT NULL GENERATED ALWAYS AS (job_note_list(queue_id, owner, name)) STORED,
  exact_key text,
  value text NOT NULL,
  content text,
  CONSTRAINT job_notes_pkey PRIMARY KEY (queue_id, owner, name, key)
) WITH (vacuum_truncate=false, autovacuum_vacuum_scale_factor=0.05);
CREATE INDEX job_notes_in_order ON job_notes USING btree (list, score, seq);

CREATE TABLE job_queues (
  key text COLLATE "C" NOT NULL,
  revision bigint NOT NULL,
  id bigint NOT NULL,
  name text NOT NULL,
  seq bigint NOT NULL,
  last_id bigint NOT NULL,
  counts bigint[] NOT NULL,
  low_scores double precision[] NOT NULL,
  low_seqs bigint[] NOT NULL,
  ready_at double precision,
  event_ms bigint NOT NULL,
  event_seq bigint NOT NULL,
  event_count bigint NOT NULL,
  event_bytes bigint NOT NULL,
  events_from double precision NOT NULL,
  is_paused boolean NOT NULL,
  concurrency double precision,
  rate_max double precision,
  rate_ms double precision,
  max_events double precision,
  group_concurrency bigint,
  group_rate_max bigint,
  group_rate_ms bigint,
  has_groups boolean NOT NULL,
  ungrouped_turn bigint NOT NULL,
  first_window_end double precision,
  activity bigint[],
  activity_minute bigint,
  rank bigint,
  reserved_by text,
  reserved_until bigint,
  events_watched_until bigint,
  intake_offered_at bigint,
  intake_from xid8,
  intake_incarnation text,
  CONSTRAINT job_queues_pkey PRIMARY KEY (key, revision)
) WITH (vacuum_truncate=false, autovacuum_vacuum_scale_factor=0, autovacuum_vacuum_threshold=2000);

CREATE TABLE job_receipts (
  client text COLLATE "C" NOT NULL,
  number bigint NOT NULL,
  floor bigint NOT NULL,
  written_at timestamp with time zone NOT NULL DEFAULT now(),
  outcome text,
  result jsonb,
  CONSTRAINT job_receipts_pkey PRIMARY KEY (client, number)
) WITH (vacuum_truncate=false, autovacuum_vacuum_scale_factor=0, autovacuum_vacuum_threshold=2000);

CREATE TABLE job_restarts (
  number bigint NOT NULL GENERATED ALWAYS AS IDENTITY,
  incarnation text NOT NULL,
  seqs jsonb NOT NULL,
  seq_of_others bigint NOT NULL,
  CONSTRAINT job_restarts_pkey PRIMARY KEY (number)
);

CREATE TABLE job_rows (
  queue_id bigint NOT NULL,
  list bigint NOT NULL GENERATED ALWAYS AS (job_list(queue_id, state, group_key IS NOT NULL)) STORED,
  score double precision NOT NULL,
  seq bigint NOT NULL,
  version bigint NOT NULL,
  created_at double precision NOT NULL,
  priority double precision,
  delay double precision,
  attempts_made double precision,
  attempts_started double precision,
  processed_on double precision,
  ready_at double precision,
  lock_ms double precision,
  lock_until double precision,
  state integer NOT NULL,
  is_worker_unnamed boolean,
  has_parent boolean,
  key text COLLATE "C" NOT NULL,
  exact_key text,
  group_key text COLLATE "C",
  group_list text COLLATE "C" GENERATED ALWAYS AS (job_group_list(queue_id, group_key,
CASE
    WHEN state < 2 THEN
    CASE
        WHEN processed_on IS NULL THEN 'fresh'::text
        ELSE 'resumed'::text
    END
    WHEN processed_on IS NOT NULL THEN
    CASE state
        WHEN 2 THEN 'backoff'::text
        WHEN 4 THEN 'active'::text
        ELSE NULL::text
    END
    ELSE NULL::text
END)) STORED,
  worker text,
  lock_token text,
  details text,
  body text NOT NULL,
  result text,
  data text,
  progress text,
  failed_reason text,
  stacktrace text,
  CONSTRAINT job_rows_list_score_seq_key_key UNIQUE (list, score, seq, key),
  CONSTRAINT job_rows_pkey PRIMARY KEY (queue_id, key)
) WITH (vacuum_truncate=false, autovacuum_vacuum_scale_factor=0.05);
CREATE INDEX job_rows_by_group ON job_rows USING btree (group_list, score, seq) WHERE group_list IS NOT NULL;
CREATE INDEX job_rows_failed_children ON job_rows USING btree ((- queue_id)) WHERE state = 6 AND has_parent;

CREATE TABLE job_store (
  is_only boolean NOT NULL DEFAULT true,
  id uuid NOT NULL DEFAULT gen_random_uuid(),
  stage text NOT NULL DEFAULT 'log'::text,
  stage_cursor text NOT NULL DEFAULT ''::text,
  upgraded_at bigint,
  incarnation text,
  ids_skipped_in text,
  seq bigint NOT NULL DEFAULT 0,
  event_ms bigint NOT NULL DEFAULT 0,
  last_id bigint NOT NULL DEFAULT 0,
  CONSTRAINT job_store_is_only_check CHECK (is_only),
  CONSTRAINT job_store_pkey PRIMARY KEY (is_only)
);

CREATE TABLE job_used_queue_ids (
  id bigint NOT NULL,
  CONSTRAINT job_used_queue_ids_pkey PRIMARY KEY (id)
);

CREATE TABLE messages (
  log_offset bigint NOT NULL,
  log_position bigint NOT NULL,
  topic_id integer NOT NULL,
  checksum integer,
  message_id bytea,
  payload bytea STORAGE EXTERNAL NOT NULL,
  CONSTRAINT messages_pkey PRIMARY KEY (topic_id, log_offset)
) WITH (vacuum_truncate=false, autovacuum_vacuum_scale_factor=0.05);

CREATE TABLE nodes (
  session uuid NOT NULL,
  name text NOT NULL,
  host text NOT NULL,
  started_at_ms bigint NOT NULL,
  expires_at timestamp with time zone NOT NULL,
  round bigint NOT NULL DEFAULT 0,
  memberships text NOT NULL DEFAULT '{}'::text,
  slot integer,
  lease_ms integer,
  CONSTRAINT nodes_pkey PRIMARY KEY (session)
) WITH (vacuum_truncate=false);

CREATE UNLOGGED TABLE queue_nodes (
  id uuid NOT NULL,
  clients text NOT NULL,
  expires_at timestamp with time zone NOT NULL,
  CONSTRAINT queue_nodes_pkey PRIMARY KEY (id)
);

CREATE TABLE staged (
  id bigint NOT NULL GENERATED ALWAYS AS IDENTITY,
  topic text NOT NULL,
  is_delayed boolean NOT NULL,
  body bytea NOT NULL,
  staged_at timestamp with time zone NOT NULL DEFAULT now(),
  rejection text,
  CONSTRAINT staged_pkey PRIMARY KEY (id)
) WITH (vacuum_truncate=false);
CREATE INDEX staged_waiting ON staged USING btree (id) WHERE rejection IS NULL;

CREATE TABLE topics (
  id integer NOT NULL GENERATED ALWAYS AS IDENTITY,
  name text COLLATE "C" NOT NULL,
  CONSTRAINT topics_name_key UNIQUE (name),
  CONSTRAINT topics_pkey PRIMARY KEY (id)
);
CREATE INDEX topics_ignoring_case ON topics USING btree (lower(name));

CREATE VIEW queue_jobs AS
 SELECT COALESCE(job_json(q.name) #>> '{}'::text[], q.name) AS queue,
    COALESCE(job_json(j.exact_key) #>> '{}'::text[], j.exact_key, j.key) AS id,
    job_json(split_part(j.body, chr(10), 1)) ->> 0 AS name,
    (ARRAY['waiting'::text, 'prioritized'::text, 'delayed'::text, 'waiting-children'::text, 'active'::text, 'completed'::text, 'failed'::text])[j.state + 1] AS state,
    job_json(COALESCE(j.data, substr(j.body, strpos(j.body, chr(10)) + 1))) AS data,
    job_json(split_part(j.body, chr(10), 1)) -> 1 AS options,
    j.priority,
    j.attempts_made::bigint AS attempts_made,
    j.attempts_started::bigint AS attempts_started,
    job_time(j.created_at) AS created_at,
    job_time(
        CASE
            WHEN j.state = 2 THEN j.score
            ELSE NULL::double precision
        END) AS due_at,
    job_time(j.processed_on) AS started_at,
    job_time(
        CASE
            WHEN j.state > 4 THEN j.score
            ELSE NULL::double precision
        END) AS finished_at,
    job_json(j.progress) AS progress,
    job_json(j.result) AS result,
    ltrim(j.failed_reason, chr(2)) AS failed_reason,
    job_json(j.details) ->> 'group'::text AS group_id,
    job_json(j.details) #>> '{parent,queue}'::text[] AS parent_queue,
    job_json(j.details) #>> '{parent,id}'::text[] AS parent_id,
    job_json(j.details) ->> 'schedulerId'::text AS scheduler_id
   FROM job_rows j
     JOIN job_queues q ON q.id = j.queue_id;

CREATE FUNCTION acquire(p_session uuid, p_round bigint, p_name text, p_topics integer[])
RETURNS TABLE(o_topic integer, o_epoch bigint) LANGUAGE plpgsql AS $f$
DECLARE
  v_live uuid[];
BEGIN
  PERFORM FROM cluster FOR UPDATE;
  IF NOT EXISTS (SELECT FROM nodes WHERE session = p_session AND round = p_round) THEN RETURN; END IF;
  v_live := ARRAY(SELECT session FROM nodes);
  RETURN QUERY
  INSERT INTO claims AS old (topic_id, name, owner, epoch)
  SELECT unnest(p_topics), p_name, p_session, nextval('epochs')
  ON CONFLICT (topic_id, name) DO UPDATE SET owner = p_session, epoch = excluded.epoch, revision = 0
  WHERE old.owner IS NULL OR old.owner <> ALL (v_live)
  RETURNING topic_id, epoch;
END $f$;

CREATE FUNCTION append(p_topic integer, p_payloads bytea[], p_checksums integer[], p_ids bytea[], p_checked_to bigint, p_staged bigint[], OUT o_start bigint, OUT o_next_position bigint, OUT o_voided integer[])
RETURNS record LANGUAGE plpgsql AS $f$
DECLARE
  v_head heads;
  v_count bigint;
BEGIN
  SELECT * INTO STRICT v_head FROM heads WHERE topic_id = p_topic ORDER BY next_offset DESC LIMIT 1 FOR UPDATE;
  o_start := v_head.next_offset;
  o_voided := '{}';
  IF p_ids IS NOT NULL AND p_checked_to < o_start THEN
    -- IS TRUE keeps the subquery a hash table, however few rows the planner expects.
    o_voided := ARRAY(
      SELECT n FROM unnest(p_ids) WITH ORDINALITY AS given (id, n)
      WHERE (id IN (
        SELECT message_id FROM messages
        WHERE topic_id = p_topic AND log_offset >= greatest(p_checked_to, o_start - 10000) AND message_id IS NOT NULL
      )) IS TRUE);
  END IF;
  IF p_staged IS NOT NULL THEN
    p_staged := ARRAY(
      SELECT id FROM unnest(p_staged) WITH ORDINALITY AS given (id, n) WHERE id IS NOT NULL AND n <> ALL (o_voided));
    DELETE FROM staged WHERE id = ANY (p_staged);
    GET DIAGNOSTICS v_count = ROW_COUNT;
    IF v_count < cardinality(p_staged) THEN
      RAISE EXCEPTION 'another node has already published a staged message';
    END IF;
  END IF;
  WITH stored AS (
    INSERT INTO messages (topic_id, log_offset, log_position, checksum, message_id, payload)
    SELECT p_topic, o_start + row_number() OVER earlier - 1,
      v_head.next_position + sum(8 + octet_length(payload)) OVER earlier - (8 + octet_length(payload)),
      checksum, id, payload
    FROM unnest(p_payloads, p_checksums, p_ids) WITH ORDINALITY AS given (payload, checksum, id, n)
    WHERE n <> ALL (o_voided)
    WINDOW earlier AS (ORDER BY n ROWS UNBOUNDED PRECEDING)
    RETURNING 8 + octet_length(payload) AS bytes
  )
  SELECT count(*), v_head.next_position + coalesce(sum(bytes), 0) INTO v_count, o_next_position FROM stored;
  UPDATE heads
  SET next_offset = o_start + v_count, next_position = o_next_position, changed_by = pg_current_xact_id(),
    is_early = current_setting('synchronous_commit') = 'off'
  WHERE topic_id = p_topic AND next_offset = o_start;
END $f$;

CREATE FUNCTION append_queues(p_offset bigint, p_position bigint, p_checksum integer, p_turn bigint, p_payloads bytea[], p_checksums integer[], p_id bytea)
RETURNS jsonb LANGUAGE plpgsql AS $f$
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

CREATE FUNCTION await_flush(p_topic integer)
RETURNS void LANGUAGE plpgsql AS $f$
BEGIN
  PERFORM FROM topics WHERE id = p_topic FOR KEY SHARE SKIP LOCKED;
  IF NOT FOUND THEN PERFORM FROM topics LIMIT 1 FOR KEY SHARE SKIP LOCKED; END IF;
  IF NOT FOUND THEN PERFORM FROM topics WHERE id = p_topic FOR KEY SHARE; END IF;
END $f$;

CREATE FUNCTION await_queue_turn(p_turn_ms integer)
RETURNS bigint LANGUAGE plpgsql AS $f$
DECLARE
  v_key integer := 'queue_turn'::regclass::oid::integer;
BEGIN
  PERFORM pg_advisory_xact_lock(v_key, 2);
  WHILE is_queue_turn_taken() LOOP PERFORM pg_sleep(0.001); END LOOP;
  PERFORM pg_advisory_xact_lock(v_key, 1);
  SET LOCAL synchronous_commit = off;
  RETURN setval('queue_turn', clock_us() + p_turn_ms * 1000);
END $f$;

CREATE FUNCTION changes(p_since pg_snapshot, p_control_version bigint)
RETURNS TABLE(o_kind text, o_name text, o_value text, o_1 bigint, o_2 bigint, o_3 bigint, o_4 bigint, o_5 bigint) LANGUAGE plpgsql STABLE AS $f$
DECLARE
  v_now pg_snapshot := pg_current_snapshot();
  v_cluster cluster;
  v_heads heads[];
BEGIN
  SELECT * INTO STRICT v_cluster FROM cluster;
  RETURN QUERY SELECT 'cluster', concat(extract(epoch FROM pg_postmaster_start_time()), '/', 'cluster'::regclass::oid),
    v_now::text, v_cluster.control_version, v_cluster.claims_version,
    (SELECT id FROM staged WHERE rejection IS NULL
      AND id >= coalesce(nullif(current_setting('mmmq.staged_floor', true), ''), '0')::bigint
      ORDER BY id DESC LIMIT 1), NULL::bigint, NULL::bigint;
  IF p_since IS NULL THEN
    v_heads := ARRAY(SELECT h FROM heads h);
  ELSE
    v_heads := ARRAY(
      SELECT h FROM heads h WHERE changed_by >= pg_snapshot_xmax(p_since) AND changed_by < pg_snapshot_xmax(v_now)
      UNION ALL
      SELECT h FROM heads h WHERE changed_by = ANY (ARRAY(SELECT pg_snapshot_xip(p_since))));
  END IF;
  IF cardinality(v_heads) > 0 THEN
    PERFORM set_config('synchronous_commit', 'local', true), await_flush(topic_id)
    FROM (SELECT topic_id FROM unnest(v_heads) WHERE is_early LIMIT 1) early
    WHERE current_setting('transaction_read_only') = 'off';
    RETURN QUERY SELECT 'topic', (SELECT name FROM topics WHERE id = topic_id) COLLATE "default", NULL,
      topic_id::bigint, first_offset, next_offset, first_position, next_position
    FROM unnest(v_heads) ORDER BY topic_id;
  END IF;
  IF v_cluster.control_version > p_control_version THEN
    RETURN QUERY SELECT 'control', key COLLATE "default", value, version,
      NULL::bigint, NULL::bigint, NULL::bigint, NULL::bigint
    FROM control
    WHERE version > CASE WHEN v_cluster.control_version - p_control_version > 10000 THEN 0 ELSE p_control_version END
    ORDER BY version;
  END IF;
END $f$;

CREATE FUNCTION clock_us()
RETURNS bigint LANGUAGE sql AS $f$ SELECT (extract(epoch FROM clock_timestamp()) * 1000000)::bigint $f$;

CREATE FUNCTION commit_checkpoint(p_topic integer, p_name text, p_epoch bigint, p_revision bigint, p_offset bigint, p_state bytea)
RETURNS boolean LANGUAGE plpgsql AS $f$
BEGIN
  UPDATE claims SET next_offset = p_offset, state = p_state, revision = p_revision
  WHERE topic_id = p_topic AND name = p_name AND epoch = p_epoch AND revision < p_revision
    AND (SELECT expires_at FROM nodes WHERE session = owner) > clock_timestamp();
  RETURN FOUND;
END $f$;

CREATE FUNCTION create_slot(p_slot integer)
RETURNS void LANGUAGE plpgsql AS $f$
DECLARE
  v_role regrole;
BEGIN
  EXECUTE format('CREATE UNLOGGED SEQUENCE lease_%s', p_slot);
  EXECUTE format('GRANT SELECT ON SEQUENCE lease_%s TO PUBLIC', p_slot);
  FOR v_role IN SELECT grantee FROM pg_class, aclexplode(coalesce(relacl, acldefault('r', relowner)))
    WHERE oid = 'nodes'::regclass AND privilege_type = 'UPDATE' AND grantee <> 0
  LOOP
    EXECUTE format('GRANT UPDATE ON SEQUENCE lease_%s TO %s', p_slot, v_role);
  END LOOP;
END $f$;

CREATE FUNCTION create_topic(p_name text)
RETURNS text LANGUAGE plpgsql AS $f$
DECLARE
  v_name text;
BEGIN
  PERFORM FROM cluster FOR UPDATE;
  SELECT name INTO v_name FROM topics WHERE lower(name) = lower(p_name COLLATE "C") ORDER BY name = p_name DESC;
  IF FOUND THEN RETURN v_name; END IF;
  WITH created AS (INSERT INTO topics (name) VALUES (p_name) RETURNING id)
  INSERT INTO heads (topic_id, first_offset, next_offset) SELECT id, 0, 0 FROM created;
  RETURN p_name;
END $f$;

CREATE FUNCTION end_queue_turn(p_turn bigint)
RETURNS void LANGUAGE plpgsql AS $f$
BEGIN
  PERFORM pg_advisory_xact_lock('queue_turn'::regclass::oid::integer, 1);
  SET LOCAL synchronous_commit = off;
  PERFORM setval('queue_turn', 0) FROM queue_turn WHERE last_value = p_turn;
END $f$;

CREATE FUNCTION fail(p_reason text)
RETURNS text LANGUAGE plpgsql AS $f$
BEGIN
  RAISE EXCEPTION '%', p_reason;
END $f$;

CREATE FUNCTION forget(p_name text, p_topic text)
RETURNS void LANGUAGE plpgsql AS $f$
DECLARE
  v_low integer := CASE WHEN p_topic IS NULL THEN 1 ELSE (SELECT id FROM topics WHERE name = p_topic) END;
  v_high integer := CASE WHEN p_topic IS NULL THEN 2147483647 ELSE v_low END;
BEGIN
  PERFORM FROM cluster FOR UPDATE;
  DELETE FROM claims WHERE topic_id BETWEEN v_low AND v_high AND name = p_name
    AND NOT EXISTS (SELECT FROM nodes WHERE session = owner);
  UPDATE claims SET next_offset = NULL, state = NULL WHERE topic_id BETWEEN v_low AND v_high AND name = p_name;
END $f$;

CREATE FUNCTION is_queue_turn_taken()
RETURNS boolean LANGUAGE plpgsql AS $f$
BEGIN
  RETURN (SELECT last_value - clock_us() BETWEEN 0 AND 5000000 FROM queue_turn);
END $f$;

CREATE FUNCTION job_add(p_identity text, p_keys text, p_call text)
RETURNS void LANGUAGE plpgsql SET search_path="mmmq_broker", pg_temp AS $f$
DECLARE
  v_id bigint;
BEGIN
  PERFORM job_assert_identity(p_identity);
  INSERT INTO job_intake (queue_key, call) VALUES (p_keys::jsonb ->> 0, p_call) RETURNING id INTO v_id;
  IF jsonb_array_length(p_keys::jsonb) > 1 THEN
    INSERT INTO job_intake (id, queue_key) SELECT v_id, key FROM jsonb_array_elements_text(p_keys::jsonb - 0) key;
  END IF;
END $f$;

CREATE FUNCTION job_add_dated(p_identity text, p_keys text, p_call text, p_parents text)
RETURNS void LANGUAGE plpgsql SET search_path="mmmq_broker", pg_temp AS $f$
BEGIN
  PERFORM job_add(p_identity, p_keys, left(p_call, -1) || ',' || clock_us() || ']');
  IF p_parents <> '{}' THEN
    PERFORM set_config('mmmq.parents', (coalesce(nullif(current_setting('mmmq.parents', true), ''), '{}')::jsonb || p_parents::jsonb)::text, true);
  END IF;
END $f$;

CREATE FUNCTION job_advance(p_stage text, p_cursor text, p_next_stage text, p_next_cursor text)
RETURNS void LANGUAGE plpgsql AS $f$
BEGIN
  UPDATE job_store SET stage = p_next_stage, stage_cursor = p_next_cursor
  WHERE stage = p_stage AND stage_cursor = p_cursor;
  IF NOT FOUND THEN RAISE SQLSTATE 'MQ006' USING MESSAGE = 'another node has done this step of the conversion'; END IF;
END $f$;

CREATE FUNCTION job_all_heads()
RETURNS SETOF job_queues LANGUAGE plpgsql STABLE AS $f$
DECLARE
  h job_queues;
BEGIN
  SELECT * INTO h FROM job_queues ORDER BY key DESC, revision DESC LIMIT 1;
  WHILE FOUND LOOP
    RETURN NEXT h;
    SELECT * INTO h FROM job_queues WHERE key < h.key ORDER BY key DESC, revision DESC LIMIT 1;
  END LOOP;
END $f$;

CREATE FUNCTION job_ancestors(h job_queues, p_key text)
RETURNS jsonb LANGUAGE plpgsql STABLE AS $f$
BEGIN
  RETURN (
    WITH RECURSIVE chain (key) AS (
      SELECT p_key COLLATE "C"
      UNION
      SELECT parent ->> 'id' COLLATE "C" FROM chain, LATERAL (
        SELECT job_json(j.details) -> 'parent' FROM job_rows j WHERE j.queue_id = h.id AND j.key = chain.key
        OFFSET 0) link (parent)
      WHERE parent ->> 'queue' = h.key)
    SELECT jsonb_agg(jsonb_build_array(key, (SELECT count(*) FROM (
      SELECT FROM job_notes n WHERE n.queue_id = h.id AND n.owner = chain.key AND n.name = 'pending'
      LIMIT 4096) found)))
    FROM chain);
END $f$;

CREATE FUNCTION job_answers(p_heads job_queues[], p_questions jsonb, p_differences jsonb[])
RETURNS jsonb LANGUAGE plpgsql STABLE AS $f$
DECLARE
  v_answers jsonb[] := '{}';
  v_difference jsonb;
  v_rows jsonb;
  v_queue bigint;
  v_owner text;
  v_name text;
  q jsonb;
BEGIN
  FOREACH v_difference IN ARRAY p_differences LOOP
    q := p_questions -> (v_difference ->> 0)::integer;
    v_queue := (p_heads[(q ->> 1)::integer]).id;
    v_owner := q ->> 3;
    v_name := q ->> 4;
    CASE q ->> 0
    WHEN 'job' THEN
      SELECT jsonb_agg(job_row_json(j, (q ->> -1)::integer)) INTO v_rows FROM job_rows j
      WHERE queue_id = v_queue AND key = v_owner;
    WHEN 'note' THEN
      SELECT jsonb_agg(job_note_json(n, (q ->> -1)::integer)) INTO v_rows FROM job_notes n
      WHERE queue_id = v_queue AND owner = v_owner AND name = v_name AND key = q ->> 5;
      -- The rules ask for the job that holds a deduplication key next.
      IF v_name = 'deduplication' THEN
        v_rows := v_rows || coalesce((SELECT jsonb_agg(job_row_json(j, 0)) FROM job_rows j
          WHERE queue_id = v_queue AND key = btrim(v_rows #>> '{0,6}', '"')), '[]');
      END IF;
    WHEN 'notes-of' THEN
      SELECT jsonb_agg(job_note_json(n, 0)) INTO v_rows FROM job_notes n WHERE queue_id = v_queue AND owner = v_owner;
    WHEN 'jobs' THEN
      SELECT jsonb_agg(job_row_json(j, (q ->> -1)::integer)) INTO v_rows
      FROM job_range(v_queue, v_owner::integer, q -> 4) j;
    WHEN 'notes' THEN
      SELECT jsonb_agg(job_note_json(n, (q ->> -1)::integer)) INTO v_rows
      FROM job_note_range(job_note_list(v_queue, v_owner, v_name), q -> 5) n;
    ELSE
      v_rows := NULL;
    END CASE;
    v_answers := v_answers || (v_difference || jsonb_build_array(v_rows));
  END LOOP;
  RETURN to_jsonb(v_answers);
END $f$;

CREATE FUNCTION job_apply(h job_queues, p jsonb, p_blob bytea, p_now double precision, p_version bigint, p_seq bigint, OUT o_status jsonb, OUT o_results jsonb, OUT o_rows jsonb, OUT o_has_changed boolean)
RETURNS record LANGUAGE plpgsql AS $f$
DECLARE
  v_before job_queues := h;
  v_clock bigint := clock_us() / 1000;
  v_list jsonb;
  v_events text[] := '{}';
  v_is_empty boolean := true;
  v_oldest_open xid8;
  v_first_intake xid8;
  v_has_intake boolean;
  v_budget integer := 48000;
  v_count bigint;
  v_out record;
  v_claims text[];
  v_row jsonb;
  v_void text;
  v jsonb;
BEGIN
  o_results := '{}';
  o_rows := '[]';
  o_has_changed := p ? 'name';
  h.seq := p_seq;
  IF o_has_changed THEN
    IF h.id IS NULL THEN
      h.id := nextval('job_queue_ids');
      h.name := p ->> 'name';
      h.events_watched_until := v_clock + 3000;
    END IF;
    h.last_id := h.last_id + (p ->> 'ids')::bigint;
    v_list := coalesce(p -> 'erasedJobs', '[]');
    FOR i IN 0 .. jsonb_array_length(v_list) - 1 LOOP
      DELETE FROM job_notes WHERE queue_id = h.id AND owner = v_list ->> i;
    END LOOP;
    h := job_write_rows(h, p, p_blob, p_version);
    IF p ? 'hasSettings' THEN h := job_read_settings(h); END IF;
    v_list := coalesce(p -> 'groups', '[]');
    FOR i IN 0 .. jsonb_array_length(v_list) - 1 LOOP
      h.has_groups := true;
      h.seq := h.seq + 1;
      PERFORM job_refresh_group(h, v_list ->> i, h.seq);
    END LOOP;
    IF p ? 'hasSettings' AND h.first_window_end IS NOT NULL THEN PERFORM job_end_windows(h, p_now); END IF;
    IF p ? 'activity' THEN h := job_count_activity(h, p -> 'activity', p_now); END IF;
    -- Older events make room first, so a reader that keeps up misses none. They go in chunks of a tenth.
    IF h.event_count > 1.1 * coalesce(h.max_events, 10000) OR h.event_bytes > 64 * 1024 * 1024 THEN
      h := job_trim_events(h, coalesce(h.max_events, 10000));
    END IF;
  END IF;

  -- An action is [kind, number, ...arguments]. Its result is stored under its number.
  v_list := coalesce(p -> 'actions', '[]');
  FOR i IN 0 .. jsonb_array_length(v_list) - 1 LOOP
    v := v_list -> i;
    CASE v ->> 0
    WHEN 'claim' THEN
      DECLARE
        v_takers jsonb := v -> 3;
        v_at integer := 0;
        v_claim record;
      BEGIN
        IF h.is_paused THEN
          DELETE FROM job_notes WHERE queue_id = h.id AND owner = '' AND name = 'drain' AND score < p_now - 600000
            AND v -> 4 IS NULL;
          IF FOUND THEN
            h := job_read_settings(h);
            o_has_changed := true;
          ELSIF EXISTS (SELECT FROM job_notes WHERE queue_id = h.id AND owner = '' AND name = 'drain') THEN
            v_is_empty := false;
            v_claims := v_claims || ARRAY(SELECT format('"%s":{"value":{"isDraining":true}}', t -> 0)
              FROM jsonb_array_elements(v_takers) t);
            CONTINUE;
          END IF;
        END IF;
        WHILE v_at < jsonb_array_length(v_takers) LOOP
          IF h.counts[3] > 0 AND h.low_scores[3] <= p_now THEN
            v_out := job_promote(h, p_now, p_version);
            h := v_out.h;
            v_events := v_events || v_out.o_events;
          END IF;
          IF h.first_window_end IS NOT NULL THEN o_has_changed := job_end_windows(h, p_now) OR o_has_changed; END IF;
          -- A group's turn, or the promotion of more due jobs, changes which job is next.
          v_claim := job_claim(h, v_budget, v_takers, v_at, CASE
            WHEN h.has_groups OR h.counts[3] > 0 AND h.low_scores[3] <= p_now THEN 1
            ELSE jsonb_array_length(v_takers) - v_at END, v -> 2, p_now, p_version);
          h := v_claim.h;
          v_budget := v_claim.p_budget;
          v_is_empty := coalesce(v_claim.o_reason = '{}', false);
          IF v_claim.o_reason IS NOT NULL THEN
            v_row := CASE WHEN v_claim.o_reason = '"stopped"' THEN '{}' ELSE v_claim.o_reason END;
            -- The same holds for all further takers, unless the next round may promote a job or end a window.
            v_count := CASE WHEN h.first_window_end IS NOT NULL OR h.counts[3] > 0 AND h.low_scores[3] <= p_now THEN 1
              ELSE jsonb_array_length(v_takers) - v_at END;
            FOR n IN v_at .. v_at + v_count - 1 LOOP
              v_claims := v_claims || format('"%s":{"value":%s}', v_takers -> n -> 0, v_row);
            END LOOP;
            v_at := v_at + v_count;
            CONTINUE;
          END IF;
          o_rows := o_rows || v_claim.o_rows;
          v_count := cardinality(v_claim.o_ids);
          FOR n IN 1 .. v_count LOOP
            v_events := v_events || ('6,"event","active","jobId",' || v_claim.o_ids[n] || ',"prev","waiting"');
            v_claims := v_claims || format('"%s":{"claim":%s}', v_takers -> v_at -> 0,
              h.seq - v_count + n);
            v_at := v_at + 1;
          END LOOP;
        END LOOP;
      END;
    WHEN 'drained' THEN
      IF h.counts[1] + h.counts[2] + h.counts[5] = 0
        AND (v_is_empty OR NOT (v ->> 2)::boolean) THEN
        v_events := v_events || '2,"event","drained"'::text;
      END IF;
    WHEN 'keep' THEN
      h := job_keep(h, (v ->> 2)::integer, (v ->> 3)::float8, (v ->> 4)::float8,
        (v ->> 5)::float8);
    WHEN 'metrics' THEN
      h := job_count_finished(h, v ->> 2, (v ->> 3)::float8, p_now, p_version);
    WHEN 'sweep' THEN
      DELETE FROM job_notes WHERE ctid = ANY (ARRAY(
        SELECT ctid FROM job_notes WHERE list = job_note_list(h.id, '', v ->> 2)
          AND score <= (v ->> 3)::float8
        ORDER BY score, seq LIMIT (v ->> 4)::integer));
    WHEN 'trim-log' THEN
      DELETE FROM job_notes WHERE ctid = ANY (ARRAY(
        SELECT ctid FROM job_notes WHERE list = job_note_list(h.id, v ->> 2, 'log')
        ORDER BY score DESC, seq DESC OFFSET (v ->> 3)::bigint));
      o_has_changed := true;
    WHEN 'trim' THEN
      v_count := h.event_count;
      h := job_trim_events(h, (v ->> 2)::float8);
      o_has_changed := o_has_changed OR h.event_count < v_count;
      o_results := o_results || jsonb_build_object(v ->> 1,
        jsonb_build_object('value', v_count - h.event_count));
    WHEN 'event-id' THEN
      v_row := jsonb_build_array(greatest(h.event_ms, p_now::bigint), (v ->> 2)::bigint);
      o_results := o_results || jsonb_build_object(v ->> 1, jsonb_build_object('value', v_row));
    WHEN 'clear' THEN
      DELETE FROM job_notes WHERE queue_id = h.id;
      DELETE FROM job_groups WHERE queue_id = h.id;
      DELETE FROM job_queues WHERE key = h.key AND revision = h.revision;
      UPDATE job_store SET seq = greatest(seq, h.seq), event_ms = greatest(event_ms, h.event_ms) WHERE is_only;
      h.id := NULL;
      h.ready_at := NULL;
      h.event_count := 0;
      o_status := job_status(h, false);
      o_has_changed := true;
      RETURN;
    END CASE;
  END LOOP;
  IF v_claims IS NOT NULL THEN o_results := o_results || ('{' || array_to_string(v_claims, ',') || '}')::jsonb; END IF;

  v_list := coalesce(p -> 'events', '[]');
  FOR i IN 0 .. jsonb_array_length(v_list) - 1 LOOP
    v := v_list -> i;
    h := job_put_events(h, p_now, (v ->> 0)::bigint, (v ->> 1)::bigint,
      job_text(v -> 2, p_blob, NULL));
  END LOOP;
  v_count := cardinality(v_events);
  IF v_count > 0 THEN
    FOR i IN 1 .. v_count LOOP v_events[i] := '0,' || v_count - i || ',' || v_events[i]; END LOOP;
    h.seq := h.seq + v_count;
    h := job_put_events(h, p_now, h.seq, v_count, '[' || array_to_string(v_events, ',') || ']');
    o_has_changed := true;
  END IF;

  -- This comes first, so the search sees the rows of every older transaction.
  v_oldest_open := pg_snapshot_xmin(pg_current_snapshot());
  v_first_intake := job_first_intake(h);
  v_has_intake := v_first_intake IS NOT NULL;
  IF NOT o_has_changed THEN
    o_status := job_status(v_before, v_has_intake);
    RETURN;
  END IF;
  h.intake_from := least(v_first_intake, v_oldest_open);
  -- Busy nodes would all take in the same rows, so only one at a time is told of them.
  IF v_has_intake AND v_clock - h.intake_offered_at BETWEEN 0 AND 25 THEN
    v_has_intake := false;
  ELSIF v_has_intake THEN
    h.intake_offered_at := v_clock;
  END IF;
  h.reserved_by := NULL;
  h := job_find_ready_at(h);
  v_void := job_save_head(h);
  o_status := job_status(h, v_has_intake);
  -- NOTIFY makes all commits wait for each other, so it is sent only if a waiting node needs it.
  IF h.ready_at < coalesce(v_before.ready_at, 'Infinity')
    OR h.event_seq <> v_before.event_seq AND h.events_watched_until > v_clock
  THEN
    v_void := pg_notify('mmmq_jobs_' || 'job_queues'::regclass::oid,
      jsonb_build_array(h.key, job_status(h, false))::text);
  END IF;
END $f$;

CREATE FUNCTION job_assert_identity(p_identity text)
RETURNS void LANGUAGE plpgsql SET search_path="mmmq_broker", pg_temp AS $f$
BEGIN
  IF p_identity IS DISTINCT FROM (SELECT id || '/' || current_database() FROM job_store WHERE is_only) THEN
    RAISE SQLSTATE 'MQ002' USING MESSAGE = 'these job queues are in another database';
  END IF;
END $f$;

CREATE FUNCTION job_assert_writable()
RETURNS void LANGUAGE plpgsql AS $f$
BEGIN
  IF current_setting('transaction_read_only') = 'on' THEN
    RAISE read_only_sql_transaction USING MESSAGE = 'the database is read-only';
  END IF;
  LOCK TABLE job_rows, job_notes, job_groups, job_queues, job_receipts IN ROW EXCLUSIVE MODE;
END $f$;

CREATE FUNCTION job_begin_conversion()
RETURNS jsonb LANGUAGE plpgsql AS $f$
DECLARE
  v_now bigint;
  v_read_at bigint;
  v_clients text[];
BEGIN
  PERFORM pg_advisory_xact_lock('queue_turn'::regclass::oid::integer, 1);
  v_now := clock_us() / 1000;
  v_read_at := (SELECT last_value FROM queue_last_read);
  v_clients := ARRAY(SELECT clients FROM queue_nodes
    WHERE expires_at - clock_timestamp() BETWEEN interval '0' AND interval '15s');
  -- After a restart of the server, older nodes need a moment to connect again.
  IF cardinality(v_clients) > 0 OR abs(v_now - v_read_at) < 3000
    OR v_read_at > 0 AND clock_timestamp() - pg_postmaster_start_time() BETWEEN interval '0' AND interval '6s'
  THEN
    RETURN jsonb_build_object('olderNodes', v_clients);
  END IF;
  UPDATE job_store SET stage = 'indexing' WHERE stage = 'log' AND (abs(v_now - upgraded_at) < 2500) IS NOT TRUE;
  RETURN '{}';
END $f$;

CREATE FUNCTION job_claim(INOUT h job_queues, INOUT p_budget integer, p_takers jsonb, p_first integer, p_most integer, p_rate jsonb, p_now double precision, p_version bigint, OUT o_ids text[], OUT o_rows jsonb, OUT o_reason jsonb)
RETURNS record LANGUAGE plpgsql AS $f$
DECLARE
  v_max float8 := coalesce(h.rate_max, (p_rate ->> 0)::float8);
  v_duration float8 := coalesce((p_rate ->> 1)::float8, h.rate_ms);
  v_base bigint := h.seq;
  v_clock bigint := clock_us() / 1000;
  v_window jsonb;
  v_window_end float8;
  v_group text;
  v_turn bigint;
  v_tids tid[];
  v_state integer;
  v_rows jsonb[] := '{}';
  v_row jsonb;
  v_job job_rows;
  j record;
BEGIN
  IF v_max + v_duration IS NOT NULL THEN
    SELECT value, score INTO v_window, v_window_end FROM job_notes
    WHERE queue_id = h.id AND owner = '' AND name = 'limiter' AND key = 'window'
      AND score > p_now AND (value::jsonb ->> 1)::float8 <= p_now;
    IF (v_window ->> 0)::float8 >= v_max THEN
      o_reason := jsonb_build_object('rateLimitedMs', v_window_end - p_now);
      RETURN;
    END IF;
    p_most := greatest(1, least(p_most, ceil(v_max - coalesce((v_window ->> 0)::float8, 0))));
  END IF;
  IF h.is_paused OR h.counts[5] >= h.concurrency THEN
    o_reason := '"stopped"';
    RETURN;
  END IF;
  p_most := least(p_most, ceil(h.concurrency - h.counts[5]));
  FOR i IN 1 .. 2 LOOP
    CONTINUE WHEN h.counts[i] = 0;
    FOR j IN SELECT ctid, score, seq FROM job_rows
      WHERE list = job_list(h.id, i - 1) AND (score, seq) >= (h.low_scores[i], h.low_seqs[i])
      ORDER BY score, seq LIMIT p_most
    LOOP
      v_tids := v_tids || j.ctid;
    END LOOP;
    CONTINUE WHEN v_tids IS NULL;
    v_state := i - 1;
    h.low_scores[i] := j.score;
    h.low_seqs[i] := j.seq;
    EXIT;
  END LOOP;
  IF h.has_groups THEN
    SELECT key, turn INTO v_group, v_turn FROM job_groups WHERE turn_list = h.id * 2 + 1 ORDER BY turn LIMIT 1;
    IF FOUND AND (v_tids IS NULL OR v_turn < h.ungrouped_turn) THEN
      SELECT ARRAY[ctid], state INTO v_tids, v_state FROM job_rows
      WHERE group_list = job_group_list(h.id, v_group, 'resumed') ORDER BY score, seq LIMIT 1;
      IF NOT FOUND THEN
        SELECT ARRAY[ctid], state INTO STRICT v_tids, v_state FROM job_rows
        WHERE group_list = job_group_list(h.id, v_group, 'fresh') ORDER BY score, seq LIMIT 1;
      END IF;
    END IF;
  END IF;
  IF v_tids IS NULL THEN
    o_reason := CASE WHEN h.counts[3] > 0 THEN jsonb_build_object('nextDueAt', h.low_scores[3]) ELSE '{}' END;
    RETURN;
  END IF;

  p_most := cardinality(v_tids);
  h.seq := h.seq + p_most;
  IF v_max + v_duration IS NOT NULL THEN
    INSERT INTO job_notes (queue_id, owner, name, key, score, seq, version, value)
    VALUES (h.id, '', 'limiter', 'window', coalesce(v_window_end, p_now + floor(abs(v_duration))), h.seq, p_version,
      jsonb_build_array(coalesce((v_window ->> 0)::float8, 0) + p_most, coalesce((v_window ->> 1)::float8, p_now)))
    ON CONFLICT (queue_id, owner, name, key)
    DO UPDATE SET score = excluded.score, version = p_version, value = excluded.value;
  END IF;
  FOR v_job IN
    UPDATE job_rows SET state = 4, score = 0, version = p_version, processed_on = p_now,
      attempts_started = attempts_started + 1, (seq, worker, is_worker_unnamed, lock_token, lock_ms, lock_until) = (
        SELECT v_base + n, coalesce(t ->> 3, worker), CASE WHEN t ->> 3 IS NULL AND worker IS NOT NULL THEN true END,
          t ->> 1, (t ->> 2)::float8, v_clock + (t ->> 2)::float8
        FROM (SELECT n, p_takers -> p_first + n - 1 FROM array_position(v_tids, ctid) n OFFSET 0) taker (n, t))
    WHERE ctid = ANY (v_tids) RETURNING *
  LOOP
    o_ids[v_job.seq - v_base] := job_id_json(v_job.key, v_job.exact_key);
    -- A response that a frozen node's socket cannot take would hold the lock. The node reads the rest afterwards.
    CONTINUE WHEN p_budget <= 0;
    v_row := job_row_json(v_job, p_budget / 2);
    p_budget := p_budget - pg_column_size(v_row);
    v_rows := v_rows || jsonb_build_array(p_takers -> (p_first + v_job.seq - v_base - 1)::integer -> 0, v_row);
  END LOOP;
  o_rows := to_jsonb(v_rows);
  h.counts[v_state + 1] := h.counts[v_state + 1] - p_most;
  h.counts[5] := h.counts[5] + p_most;
  IF v_job.group_key IS NOT NULL THEN
    PERFORM job_refresh_group(h, v_job.group_key, h.seq, p_now);
  ELSIF h.has_groups THEN
    IF v_group IS NOT NULL OR EXISTS (SELECT FROM job_groups WHERE turn_list = h.id * 2) THEN
      h.ungrouped_turn := h.seq;
    END IF;
  END IF;
END $f$;

CREATE FUNCTION job_complete(p_identity text, p_queue text, p_key text, p_token text, p_attempt text, p_value text)
RETURNS void LANGUAGE plpgsql SET search_path="mmmq_broker", pg_temp SET enable_seqscan=off AS $f$
DECLARE
  v_queue bigint := (SELECT id FROM job_queues WHERE key = p_queue ORDER BY revision DESC LIMIT 1);
BEGIN
  PERFORM job_assert_identity(p_identity);
  PERFORM FROM job_rows WHERE queue_id = v_queue AND key = p_key
    AND state = 4 AND lock_token = p_token AND attempts_started = p_attempt::float8 FOR KEY SHARE;
  IF NOT FOUND THEN RAISE SQLSTATE 'MQ003' USING MESSAGE = 'this attempt of the job has ended'; END IF;
  IF EXISTS (SELECT FROM job_notes WHERE queue_id = v_queue AND owner = p_key AND name IN ('pending', 'failed')) THEN
    RAISE SQLSTATE 'MQ004' USING MESSAGE = 'the job has pending or failed children';
  END IF;
  INSERT INTO job_notes (queue_id, owner, name, key, score, seq, version, value)
  VALUES (v_queue, p_key, 'completion', '', 0, 0, 0, p_value) ON CONFLICT DO NOTHING;
  IF NOT FOUND THEN RAISE SQLSTATE 'MQ005' USING MESSAGE = 'the job has been completed already'; END IF;
END $f$;

CREATE FUNCTION job_complete_checked(p_identity text, p_queue text, p_key text, p_link text, p_token text, p_attempt text, p_value text, p_has_children text)
RETURNS void LANGUAGE plpgsql SET search_path="mmmq_broker", pg_temp SET enable_seqscan=off AS $f$
DECLARE
  v_queue bigint := (SELECT id FROM job_queues WHERE key = p_queue ORDER BY revision DESC LIMIT 1);
BEGIN
  PERFORM job_assert_identity(p_identity);
  PERFORM FROM job_rows WHERE queue_id = v_queue AND key = p_key
    AND state = 4 AND lock_token = p_token AND attempts_started = p_attempt::float8 FOR KEY SHARE;
  IF NOT FOUND THEN RAISE SQLSTATE 'MQ003' USING MESSAGE = 'this attempt of the job has ended'; END IF;
  IF p_has_children = '' THEN p_has_children := job_has_open_children(p_queue, p_key, p_link); END IF;
  IF p_has_children::boolean OR coalesce(nullif(current_setting('mmmq.parents', true), ''), '{}')::jsonb ? p_link THEN
    RAISE SQLSTATE 'MQ004' USING MESSAGE = 'the job has pending or failed children';
  END IF;
  INSERT INTO job_notes (queue_id, owner, name, key, score, seq, version, value)
  VALUES (v_queue, p_key, 'completion', '', clock_us(), 0, 0, p_value) ON CONFLICT DO NOTHING;
  IF NOT FOUND THEN RAISE SQLSTATE 'MQ005' USING MESSAGE = 'the job has been completed already'; END IF;
END $f$;

CREATE FUNCTION job_copy_rows(p_key text, p jsonb, p_blob bytea)
RETURNS void LANGUAGE plpgsql AS $f$
DECLARE
  h job_queues := job_head((SELECT s FROM job_store s WHERE is_only), p_key);
BEGIN
  IF h.id IS NULL THEN
    h.id := nextval('job_queue_ids');
    h.name := p ->> 'name';
  END IF;
  PERFORM job_save_head(job_write_rows(h, p, p_blob, 0));
END $f$;

CREATE FUNCTION job_count_activity(INOUT h job_queues, p_counts jsonb, p_now double precision)
RETURNS job_queues LANGUAGE plpgsql AS $f$
DECLARE
  v_minute bigint := floor(p_now / 60000);
  v bigint[] := coalesce(h.activity, '{0,0,0,0,0,0,0,0,0}');
BEGIN
  h.rank := coalesce(h.rank, clock_us());
  IF (v_minute - h.activity_minute IN (0, -1)) IS NOT TRUE THEN
    v := v[1:3] || '{0,0,0}'::bigint[] || CASE WHEN v_minute - h.activity_minute = 1 THEN v[4:6] ELSE '{0,0,0}' END;
    h.activity_minute := v_minute;
  END IF;
  FOR i IN 1 .. 3 LOOP
    v[i] := v[i] + (p_counts ->> i - 1)::bigint;
    v[i + 3] := v[i + 3] + (p_counts ->> i - 1)::bigint;
  END LOOP;
  h.activity := v;
END $f$;

CREATE FUNCTION job_count_all(p_sweeps boolean)
RETURNS bigint LANGUAGE plpgsql AS $f$
BEGIN
  IF p_sweeps THEN
    SET LOCAL synchronous_commit = off;
    DELETE FROM job_receipts WHERE ctid = ANY (ARRAY(
      SELECT ctid FROM job_receipts WHERE written_at < now() - interval '1 hour' LIMIT 50000 FOR UPDATE SKIP LOCKED));
  END IF;
  RETURN (SELECT coalesce(sum(n), 0) FROM job_all_heads(), unnest(counts) n);
END $f$;

CREATE FUNCTION job_count_finished(INOUT h job_queues, p_state text, p_max double precision, p_now double precision, p_version bigint)
RETURNS job_queues LANGUAGE plpgsql AS $f$
DECLARE
  v jsonb := coalesce(
    (SELECT value::jsonb FROM job_notes WHERE queue_id = h.id AND owner = '' AND name = 'metrics' AND key = p_state),
    jsonb_build_array(0, p_now, 0));
  v_count bigint := v ->> 0;
  v_minutes bigint := least(floor(p_now / 60000) - floor((v ->> 1)::float8 / 60000), ceil(p_max));
  v_key text;
BEGIN
  IF v_minutes > 0 THEN
    INSERT INTO job_notes (queue_id, owner, name, key, score, seq, version, value)
    SELECT h.id, '', p_state || '-points', h.seq + n, 0, h.seq + n, p_version,
      CASE n WHEN 1 THEN v_count - (v ->> 2)::bigint ELSE 0 END
    FROM generate_series(1, v_minutes) n;
    h.seq := h.seq + v_minutes;
    FOR v_key IN SELECT key FROM job_notes WHERE list = job_note_list(h.id, '', p_state || '-points')
      ORDER BY score DESC, seq DESC OFFSET least(floor(p_max), 1e15)
    LOOP
      DELETE FROM job_notes WHERE queue_id = h.id AND owner = '' AND name = p_state || '-points' AND key = v_key;
    END LOOP;
  END IF;
  h.seq := h.seq + 1;
  INSERT INTO job_notes (queue_id, owner, name, key, score, seq, version, value)
  VALUES (h.id, '', 'metrics', p_state, 0, h.seq, p_version, CASE
    WHEN v_minutes IN (0, -1) THEN jsonb_build_array(v_count + 1, v -> 1, v -> 2)
    ELSE jsonb_build_array(v_count + 1, p_now, CASE WHEN v_minutes > 0 THEN v -> 0 ELSE v -> 2 END) END)
  ON CONFLICT (queue_id, owner, name, key) DO UPDATE SET version = p_version, value = excluded.value;
END $f$;

CREATE FUNCTION job_descendants(h job_queues, p_key text, p_tables jsonb)
RETURNS jsonb LANGUAGE plpgsql STABLE AS $f$
DECLARE
  v_tables text[] := ARRAY(SELECT jsonb_array_elements_text(p_tables));
BEGIN
  RETURN (
    WITH RECURSIVE tree (queue_id, queue, key, parent_queue, parent_key) AS (
      SELECT h.id, h.key COLLATE "C", p_key COLLATE "C", NULL::text COLLATE "C", NULL::text COLLATE "C"
      UNION
      SELECT (SELECT q.id FROM job_queues q WHERE q.key = child.queue ORDER BY q.revision DESC LIMIT 1),
        child.queue, substr(child.key, length(child.queue) + 2), tree.queue, tree.key
      FROM tree, LATERAL (
        SELECT n.value::jsonb #>> '{}' COLLATE "C", n.key FROM job_notes n
        WHERE n.queue_id = tree.queue_id AND n.owner = tree.key AND n.name = ANY (v_tables) AND n.exact_key IS NULL
        OFFSET 0) child (queue, key))
    SELECT jsonb_agg(DISTINCT jsonb_build_array(parent_queue, parent_key))
    FROM (SELECT * FROM tree LIMIT 100000) reached WHERE parent_key IS NOT NULL);
END $f$;

CREATE FUNCTION job_differences(p_heads job_queues[], p_questions jsonb)
RETURNS jsonb[] LANGUAGE plpgsql STABLE AS $f$
DECLARE
  v_found jsonb[] := '{}';
  v_at integer := 0;
  v_answer text;
  v_owner text;
  v_name text;
  v_key text;
  v_job_without_notes text;
  h job_queues;
  q jsonb;
BEGIN
  FOR i IN 0 .. jsonb_array_length(p_questions) - 1 LOOP
    q := p_questions -> i;
    IF (q ->> 1)::integer <> v_at THEN
      v_at := q ->> 1;
      h := p_heads[v_at];
      v_job_without_notes := NULL;
    END IF;
    v_owner := q ->> 3;
    v_name := q ->> 4;
    v_key := q ->> 5;
    CASE q ->> 0
    WHEN 'job' THEN
      SELECT version,
        CASE WHEN (SELECT true FROM job_notes WHERE queue_id = h.id AND owner = v_owner LIMIT 1) IS NULL THEN key END
      INTO v_answer, v_job_without_notes FROM job_rows WHERE queue_id = h.id AND key = v_owner;
    WHEN 'note' THEN
      IF v_owner = v_job_without_notes THEN
        v_answer := NULL;
      ELSE
        SELECT version INTO v_answer FROM job_notes
        WHERE queue_id = h.id AND owner = v_owner AND name = v_name AND key = v_key;
        -- The node has assumed only that it exists.
        IF FOUND AND q ->> 2 = '*' THEN v_answer := '*'; END IF;
      END IF;
    WHEN 'note-count' THEN
      IF v_owner = v_job_without_notes THEN
        v_answer := '0';
      ELSE
        SELECT count(*) INTO v_answer FROM (
          SELECT FROM job_notes WHERE queue_id = h.id AND owner = v_owner AND name = v_name LIMIT v_key::bigint) found;
      END IF;
    WHEN 'notes-of' THEN
      SELECT sum(hashtextextended(name || key, version)) INTO v_answer FROM job_notes
      WHERE queue_id = h.id AND owner = v_owner;
    WHEN 'receipt' THEN
      SELECT jsonb_build_array(outcome, result) INTO v_answer FROM job_receipts
      WHERE client = v_owner AND number = v_name::bigint;
      IF NOT FOUND THEN
        SELECT CASE WHEN floor > v_name::bigint THEN '[]' END INTO v_answer FROM job_receipts
        WHERE client = v_owner ORDER BY number DESC LIMIT 1;
      END IF;
    WHEN 'jobs' THEN
      SELECT sum(hashtextextended(key, version)) INTO v_answer
      FROM job_range(h.id, v_owner::integer, q -> 4);
    WHEN 'notes' THEN
      SELECT sum(hashtextextended(key, version)) INTO v_answer
      FROM job_note_range(job_note_list(h.id, v_owner, v_name), q -> 5);
    WHEN 'size' THEN
      v_answer := h.counts[v_owner::integer + 1];
    WHEN 'jobs-before' THEN
      SELECT sum((SELECT count(*) FROM job_rows
        WHERE list = job_list(h.id, v_owner::integer) + part AND (score, seq) < (v_name::float8, v_key::bigint)))
      INTO v_answer FROM unnest('{0,8}'::integer[]) part;
    WHEN 'notes-before' THEN
      SELECT count(*) INTO v_answer FROM job_notes
      WHERE list = job_note_list(h.id, v_owner, v_name)
        AND (score, seq) < (v_key::float8, (q ->> 6)::bigint);
    WHEN 'exists' THEN
      v_answer := CASE WHEN h.id IS NOT NULL THEN 'true' END;
    WHEN 'failed-children' THEN
      SELECT true INTO v_answer FROM job_rows WHERE -queue_id = -h.id AND state = 6
        AND has_parent LIMIT 1;
    WHEN 'position' THEN
      v_answer := jsonb_build_array(h.event_ms, h.seq);
    WHEN 'last-id' THEN
      v_answer := h.last_id;
    WHEN 'activity' THEN
      v_answer := CASE WHEN h.rank IS NOT NULL THEN jsonb_build_array(h.rank, h.activity_minute, h.activity) END;
    WHEN 'queues' THEN
      SELECT jsonb_agg(name ORDER BY id) INTO v_answer FROM job_all_heads();
    WHEN 'queue-count' THEN
      SELECT CASE WHEN count(*) >= v_owner::float8 THEN count(*) + 1 END INTO v_answer FROM job_all_heads() AS other
      WHERE h.id IS NULL AND 0 < ANY (other.counts);
    WHEN 'taken-in' THEN
      v_answer := CASE WHEN NOT EXISTS (SELECT FROM job_intake WHERE id = v_owner::bigint) THEN 'true' END;
    WHEN 'descendants' THEN
      v_answer := job_descendants(h, v_owner, q -> 4);
    WHEN 'ancestors' THEN
      v_answer := job_ancestors(h, v_owner);
    END CASE;
    IF v_answer IS DISTINCT FROM q ->> 2 THEN
      v_found := v_found || jsonb_build_array(i, v_answer);
    END IF;
  END LOOP;
  RETURN v_found;
END $f$;

CREATE FUNCTION job_end_windows(h job_queues, p_now double precision)
RETURNS boolean LANGUAGE plpgsql AS $f$
DECLARE
  v_has_changed boolean := false;
  v_cursor record;
  v_keys text[];
  v_key text;
BEGIN
  IF h.first_window_end = 0 AND EXISTS (SELECT FROM job_notes WHERE queue_id = h.id AND owner = '' AND name = 'group-refresh' AND key = 'pending') THEN
    SELECT value AS key, xmin = pg_current_xact_id()::xid AS is_of_this_step INTO v_cursor
    FROM job_notes WHERE queue_id = h.id AND owner = '' AND name = 'group-refresh' AND key = 'cursor';
    IF v_cursor.is_of_this_step IS NOT TRUE THEN
      v_keys := ARRAY(SELECT key FROM job_groups WHERE queue_id = h.id AND key > coalesce(v_cursor.key, '')
        ORDER BY key LIMIT 500);
      FOREACH v_key IN ARRAY v_keys LOOP PERFORM job_refresh_group(h, v_key, h.seq); END LOOP;
      IF cardinality(v_keys) < 500 THEN
        DELETE FROM job_notes WHERE queue_id = h.id AND owner = '' AND name = 'group-refresh';
      ELSE
        INSERT INTO job_notes (queue_id, owner, name, key, score, seq, version, value)
        VALUES (h.id, '', 'group-refresh', 'cursor', 0, 0, 0, v_key)
        ON CONFLICT (queue_id, owner, name, key) DO UPDATE SET value = excluded.value;
      END IF;
      v_has_changed := true;
    END IF;
  END IF;
  FOR v_key IN SELECT key FROM job_groups WHERE -window_list = -h.id AND window_from > p_now
    ORDER BY window_from DESC LIMIT 100
  LOOP
    UPDATE job_groups SET window_end = p_now + (window_end - window_from), window_from = p_now
    WHERE queue_id = h.id AND key = v_key;
    v_has_changed := true;
  END LOOP;
  FOR v_key IN SELECT key FROM job_groups WHERE window_list = h.id AND window_end <= p_now
    ORDER BY window_end LIMIT 100
  LOOP
    UPDATE job_groups SET window_end = NULL, window_from = NULL, window_starts = 0
    WHERE queue_id = h.id AND key = v_key;
    PERFORM job_refresh_group(h, v_key, h.seq);
    v_has_changed := true;
  END LOOP;
  RETURN v_has_changed;
END $f$;

CREATE FUNCTION job_find_next_due(INOUT h job_queues)
RETURNS job_queues LANGUAGE plpgsql AS $f$
DECLARE
  j record;
BEGIN
  SELECT score, seq INTO j FROM job_rows
  WHERE list = job_list(h.id, 2) AND (score, seq) >= (h.low_scores[3], h.low_seqs[3]) ORDER BY score, seq LIMIT 1;
  IF FOUND THEN
    h.low_scores[3] := j.score;
    h.low_seqs[3] := j.seq;
  END IF;
END $f$;

CREATE FUNCTION job_find_ready_at(INOUT h job_queues)
RETURNS job_queues LANGUAGE plpgsql AS $f$
BEGIN
  h.ready_at := CASE WHEN h.counts[3] > 0 THEN h.low_scores[3] END;
  IF h.is_paused THEN
    IF EXISTS (SELECT FROM job_notes WHERE queue_id = h.id AND owner = '' AND name = 'drain') THEN h.ready_at := NULL; END IF;
  END IF;
  IF h.first_window_end = 0 THEN
    IF NOT EXISTS (SELECT FROM job_notes WHERE queue_id = h.id AND owner = '' AND name = 'group-refresh' AND key = 'pending') THEN h.first_window_end := NULL; END IF;
  END IF;
  IF h.has_groups AND h.first_window_end IS DISTINCT FROM 0 THEN
    h.first_window_end := (SELECT window_end FROM job_groups WHERE window_list = h.id ORDER BY window_end LIMIT 1);
  END IF;
  IF h.is_paused OR h.counts[5] >= h.concurrency OR h.counts[1] + h.counts[2] = 0 THEN RETURN; END IF;
  IF NOT h.has_groups THEN
    h.ready_at := 0;
  ELSIF EXISTS (SELECT FROM job_groups WHERE turn_list = h.id * 2 + 1)
    OR EXISTS (SELECT FROM job_rows WHERE list = job_list(h.id, 0) AND (score, seq) >= (h.low_scores[1], h.low_seqs[1]))
    OR EXISTS (SELECT FROM job_rows WHERE list = job_list(h.id, 1) AND (score, seq) >= (h.low_scores[2], h.low_seqs[2]))
  THEN
    h.ready_at := 0;
  ELSE
    h.ready_at := least(h.ready_at, h.first_window_end);
  END IF;
END $f$;

CREATE FUNCTION job_finish_heads()
RETURNS void LANGUAGE plpgsql AS $f$
DECLARE
  h job_queues;
  v_heads job_queues[] := ARRAY(SELECT each_head FROM job_all_heads() each_head);
  v_notes jsonb;
  g record;
BEGIN
  FOREACH h IN ARRAY v_heads LOOP
    SELECT jsonb_object_agg(name, jsonb_build_array(seq, value::jsonb)) INTO v_notes FROM job_notes
    WHERE queue_id = h.id AND owner = ''
      AND (name, key) IN (('counters', 'id'), ('activity', 'activity'), ('turns', ''));
    h.last_id := coalesce((v_notes #>> '{counters,1}')::bigint, 0);
    h.ungrouped_turn := coalesce((v_notes #>> '{turns,0}')::bigint, 0);
    h.rank := v_notes #>> '{activity,0}';
    h.activity_minute := v_notes #>> '{activity,1,1}';
    h.activity := ARRAY(SELECT n::bigint FROM jsonb_array_elements_text(
      (v_notes #> '{activity,1,0}') || (v_notes #> '{activity,1,2}') || (v_notes #> '{activity,1,3}')) n);
    IF h.rank IS NULL THEN h.activity := NULL; END IF;
    SELECT coalesce(sum(value::bigint), 0), coalesce(sum(octet_length(content)), 0), coalesce(max(seq), 0),
      coalesce(max(score), h.event_ms)
    INTO h.event_count, h.event_bytes, h.event_seq, h.event_ms
    FROM job_notes WHERE list = job_note_list(h.id, '', 'events');
    h := job_read_settings(h);
    INSERT INTO job_groups (queue_id, key, turn, window_end, window_starts, is_open)
    SELECT h.id, key, max(seq) FILTER (WHERE name = 'turns'), max(score) FILTER (WHERE name <> 'turns'),
      max(value::bigint), false
    FROM job_notes WHERE queue_id = h.id AND owner = '' AND name IN ('turns', 'group-windows') AND key <> ''
    GROUP BY key;
    FOR g IN SELECT group_key AS key, min(abs(seq)) AS turn FROM job_rows
      WHERE queue_id = h.id AND group_key IS NOT NULL AND state < 5 GROUP BY group_key
    LOOP
      h.has_groups := true;
      PERFORM job_refresh_group(h, g.key, g.turn);
    END LOOP;
    DELETE FROM job_notes
    WHERE queue_id = h.id AND owner = '' AND name IN ('counters', 'activity', 'turns', 'group-windows');
    PERFORM job_save_head(job_find_ready_at(job_find_next_due(h)));
  END LOOP;
END $f$;

CREATE FUNCTION job_first_intake(h job_queues)
RETURNS xid8 LANGUAGE plpgsql STABLE AS $f$
DECLARE
  v_bounds record := job_intake_bounds(h);
  v_xid xid8;
BEGIN
  FOREACH v_xid IN ARRAY v_bounds.o_open LOOP
    IF EXISTS (SELECT FROM job_intake WHERE queue_key = h.key AND xid = v_xid) THEN RETURN v_xid; END IF;
  END LOOP;
  RETURN (SELECT xid FROM job_intake WHERE queue_key = h.key AND xid >= v_bounds.o_from ORDER BY xid LIMIT 1);
END $f$;

CREATE FUNCTION job_flush(p_caller text, p_keys text[], p_is_all boolean, p_known numeric)
RETURNS numeric LANGUAGE plpgsql AS $f$
DECLARE
  v_seqs bigint[] := nullif(current_setting('mmmq.marked', true), '');
  v_has_written boolean := false;
  v_is_marked boolean;
  v_sum numeric;
BEGIN
  IF v_seqs IS NOT NULL THEN
    PERFORM set_config('mmmq.marked', '', false), pg_advisory_xact_lock(job_lock_id(p_caller));
    FOR i IN 1 .. cardinality(v_seqs) LOOP
      DELETE FROM job_receipts WHERE client = job_marker_of(p_keys[i]) AND number = v_seqs[i];
      v_has_written := v_has_written OR FOUND;
    END LOOP;
    IF v_has_written THEN RETURN NULL; END IF;
  END IF;
  IF p_is_all THEN
    SELECT array_agg(key), array_agg(seq), coalesce(sum(seq), 0) + (SELECT seq FROM job_store WHERE is_only)
    INTO p_keys, v_seqs, v_sum FROM job_all_heads();
  ELSE
    v_sum := 0;
    FOR i IN 1 .. cardinality(p_keys) LOOP
      v_seqs[i] := coalesce((SELECT seq FROM job_queues WHERE key = p_keys[i] ORDER BY revision DESC LIMIT 1),
        (SELECT seq FROM job_store WHERE is_only));
      v_sum := v_sum + v_seqs[i];
    END LOOP;
  END IF;
  IF v_sum = p_known THEN RETURN v_sum; END IF;
  FOR i IN 1 .. coalesce(cardinality(p_keys), 0) LOOP
    v_is_marked := EXISTS (SELECT FROM job_receipts WHERE client = job_marker_of(p_keys[i]) AND number = v_seqs[i]);
    EXIT WHEN v_is_marked;
  END LOOP;
  IF v_is_marked OR current_setting('synchronous_standby_names') <> '' THEN
    PERFORM pg_advisory_xact_lock(job_lock_id(p_caller));
    INSERT INTO job_receipts (client, number, floor) VALUES (job_marker_of(''), -txid_current(), 0);
    DELETE FROM job_receipts WHERE client = job_marker_of('') AND number = -txid_current();
  END IF;
  RETURN v_sum;
END $f$;

CREATE FUNCTION job_group_list(p_queue bigint, p_group text, p_kind text)
RETURNS text LANGUAGE plpgsql IMMUTABLE STRICT AS $f$
BEGIN
  RETURN p_queue::text || ' ' || p_kind || ' ' || p_group;
END $f$;

CREATE FUNCTION job_has_intake(h job_queues)
RETURNS boolean LANGUAGE plpgsql STABLE AS $f$
BEGIN
  -- The empty key stands for all queues.
  IF h.key = '' THEN RETURN EXISTS (SELECT FROM job_intake); END IF;
  RETURN job_first_intake(h) IS NOT NULL;
END $f$;

CREATE FUNCTION job_has_linked_intake(p_heads job_queues[], p_links jsonb)
RETURNS boolean LANGUAGE plpgsql STABLE AS $f$
DECLARE
  h job_queues;
  v_keys text[];
BEGIN
  FOR i IN 1 .. coalesce(jsonb_array_length(p_links), 0) LOOP
    CONTINUE WHEN p_links -> i - 1 = '[]';
    h := p_heads[i];
    v_keys := ARRAY(SELECT jsonb_array_elements_text(p_links -> i - 1));
    IF EXISTS (SELECT FROM job_intake_rows(h, v_keys)) THEN RETURN true; END IF;
  END LOOP;
  RETURN false;
END $f$;

CREATE FUNCTION job_has_open_children(p_queue text, p_key text, p_link text)
RETURNS boolean LANGUAGE plpgsql STABLE AS $f$
DECLARE
  v_queue bigint := (SELECT id FROM job_queues WHERE key = p_queue ORDER BY revision DESC LIMIT 1);
BEGIN
  RETURN EXISTS (SELECT FROM job_notes WHERE queue_id = v_queue AND owner = p_key AND name IN ('pending', 'failed'))
    OR EXISTS (SELECT FROM job_intake WHERE queue_key = p_link);
END $f$;

CREATE FUNCTION job_head(p_store job_store, p_key text)
RETURNS job_queues LANGUAGE plpgsql STABLE AS $f$
DECLARE
  h job_queues;
BEGIN
  SELECT * INTO h FROM job_queues WHERE key = p_key ORDER BY revision DESC LIMIT 1;
  IF NOT FOUND THEN
    SELECT p_key, p_store.seq, p_store.seq, p_store.seq, p_store.event_ms, 0, 0, 0, 0, 0, 0, false, false,
      array_fill(0, '{7}'), array_fill('-Infinity'::float8, '{7}'), array_fill(0, '{7}')
    INTO h.key, h.revision, h.seq, h.event_seq, h.event_ms, h.last_id, h.event_count, h.event_bytes, h.events_from,
      h.ungrouped_turn, h.intake_offered_at, h.is_paused, h.has_groups, h.counts, h.low_scores, h.low_seqs;
  END IF;
  h.last_id := greatest(h.last_id, p_store.last_id);
  IF (h.intake_incarnation = p_store.incarnation) IS NOT TRUE THEN
    h.intake_from := '0';
    h.intake_incarnation := p_store.incarnation;
  END IF;
  RETURN h;
END $f$;

CREATE FUNCTION job_heads(p_incarnation text, p_keys text[])
RETURNS job_queues[] LANGUAGE plpgsql STABLE AS $f$
DECLARE
  v_store job_store;
  v_heads job_queues[] := '{}';
  v_key text;
BEGIN
  SELECT * INTO v_store FROM job_store WHERE is_only AND incarnation = p_incarnation
    AND p_incarnation = job_incarnation() || '/' || (SELECT xmin FROM broker_version WHERE version = 1);
  IF NOT FOUND THEN RAISE SQLSTATE 'MQ001' USING MESSAGE = 'the database was restarted or restored'; END IF;
  IF current_setting('extra_float_digits')::integer < 1 THEN
    PERFORM set_config('extra_float_digits', '1', true);
  END IF;
  FOREACH v_key IN ARRAY p_keys LOOP v_heads := v_heads || job_head(v_store, v_key); END LOOP;
  RETURN v_heads;
END $f$;

CREATE FUNCTION job_id_json(p_key text, p_exact_key text)
RETURNS text LANGUAGE sql STABLE AS $f$ SELECT coalesce(p_exact_key, to_json(p_key)::text) $f$;

CREATE FUNCTION job_incarnation()
RETURNS text LANGUAGE sql STABLE AS $f$
  SELECT concat(extract(epoch FROM pg_postmaster_start_time())::numeric, '/', pg_relation_filepath('job_store'))
$f$;

CREATE FUNCTION job_intake_bounds(h job_queues, OUT o_from xid8, OUT o_open xid8[])
RETURNS record LANGUAGE plpgsql STABLE AS $f$
DECLARE
  v_lease jsonb := (SELECT result FROM job_receipts WHERE client = chr(2) || 'intake ' || h.key ORDER BY number DESC LIMIT 1);
BEGIN
  o_from := h.intake_from;
  o_open := '{}';
  IF v_lease ->> 'incarnation' = h.intake_incarnation THEN
    o_from := greatest(o_from, (v_lease ->> 'from')::xid8);
    o_open := v_lease ->> 'open';
  END IF;
END $f$;

CREATE FUNCTION job_intake_rows(h job_queues, p_keys text[])
RETURNS TABLE(id bigint) LANGUAGE sql STABLE AS $f$
  SELECT found.id FROM job_intake_bounds(h), unnest(p_keys) given (key), LATERAL (
    SELECT old.id FROM unnest(o_open) open (xid),
      LATERAL (SELECT id FROM job_intake WHERE queue_key = given.key AND xid = open.xid OFFSET 0) old
    UNION ALL
    (SELECT id FROM job_intake WHERE queue_key = given.key AND xid >= o_from OFFSET 0)
  ) found
$f$;

CREATE FUNCTION job_json(p_text text)
RETURNS jsonb LANGUAGE plpgsql IMMUTABLE STRICT AS $f$
BEGIN
  RETURN p_text::jsonb;
EXCEPTION WHEN data_exception OR program_limit_exceeded OR feature_not_supported THEN
  RETURN NULL;
END $f$;

CREATE FUNCTION job_keep(INOUT h job_queues, p_state integer, p_count double precision, p_until double precision, p_max_aged double precision)
RETURNS job_queues LANGUAGE plpgsql AS $f$
DECLARE
  v_at integer := p_state + 1;
  v_over float8 := CASE WHEN p_count > 0 THEN h.counts[v_at] - floor(p_count) ELSE 0 END;
  v_aged float8 := CASE WHEN h.low_scores[v_at] <= p_until THEN ceil(p_max_aged) ELSE 0 END;
  v_seen integer := 0;
  v_tids tid[];
  j record;
BEGIN
  IF greatest(v_over, v_aged) <= 0 THEN RETURN; END IF;
  FOR j IN SELECT ctid, key, score, seq, has_parent,
      (SELECT true FROM job_notes WHERE queue_id = h.id AND owner = finished.key LIMIT 1) AS has_notes
    FROM job_rows finished
    WHERE list = job_list(h.id, p_state) AND (score, seq) >= (h.low_scores[v_at], h.low_seqs[v_at])
    ORDER BY score, seq LIMIT least(1000, greatest(v_over, v_aged))
  LOOP
    v_seen := v_seen + 1;
    h.low_scores[v_at] := j.score;
    h.low_seqs[v_at] := j.seq;
    EXIT WHEN v_seen > v_over AND j.score > p_until OR p_state = 6 AND j.has_parent;
    IF j.has_notes THEN DELETE FROM job_notes WHERE queue_id = h.id AND owner = j.key; END IF;
    v_tids := v_tids || j.ctid;
    h.counts[v_at] := h.counts[v_at] - 1;
  END LOOP;
  DELETE FROM job_rows WHERE ctid = ANY (v_tids);
END $f$;

CREATE FUNCTION job_lease_intake(p_incarnation text, p_key text, p_rest_ms integer)
RETURNS jsonb LANGUAGE plpgsql AS $f$
DECLARE
  v_keys text[] := ARRAY[p_key];
  v_more text[];
  v_heads job_queues[];
  v_ids bigint[];
  v_bytes bigint;
  v_page jsonb;
  v_lease jsonb;
  v_age bigint;
  h job_queues;
BEGIN
  IF p_key = '' THEN
    v_keys := ARRAY(SELECT DISTINCT queue_key FROM (
      SELECT queue_key FROM job_intake WHERE call IS NOT NULL ORDER BY id LIMIT 500) first_rows);
  END IF;
  LOOP
    v_heads := job_heads(p_incarnation, v_keys);
    v_ids := ARRAY(SELECT DISTINCT found.id FROM unnest(v_heads) head, job_intake_rows(head, ARRAY[head.key]) found
      ORDER BY 1 LIMIT 500);
    v_more := ARRAY(SELECT DISTINCT queue_key FROM unnest(v_ids) given (id),
      LATERAL (SELECT queue_key FROM job_intake WHERE id = given.id OFFSET 0) touched
      WHERE queue_key <> ALL (v_keys) AND NOT starts_with(queue_key, chr(2) || ' '));
    EXIT WHEN v_more = '{}';
    v_keys := v_keys || v_more;
  END LOOP;
  v_page := jsonb_build_object('ids', v_ids::text[], 'isFull', cardinality(v_ids) = 500);
  IF v_ids = '{}' THEN RETURN v_page; END IF;

  FOREACH h IN ARRAY v_heads LOOP
    IF NOT pg_try_advisory_xact_lock(job_lock_id(chr(2) || 'intake ' || h.key)) THEN RETURN v_page; END IF;
    SELECT result INTO v_lease FROM job_receipts WHERE client = chr(2) || 'intake ' || h.key ORDER BY number DESC LIMIT 1;
    v_age := clock_us() / 1000 - (v_lease ->> 'atMs')::bigint;
    IF v_age BETWEEN 0 AND p_rest_ms - 1 OR v_age BETWEEN 0 AND (v_lease ->> 'forMs')::bigint
      AND EXISTS (SELECT FROM job_intake WHERE id = (v_lease ->> 'lastId')::bigint)
    THEN
      RETURN v_page;
    END IF;
  END LOOP;

  SET LOCAL synchronous_commit = off;
  SELECT array_agg(id ORDER BY id), max(bytes_so_far) INTO v_ids, v_bytes FROM (
    SELECT given.id, bytes, sum(bytes) OVER (ORDER BY given.id) AS bytes_so_far FROM unnest(v_ids) given (id),
      LATERAL (SELECT octet_length(call) FROM job_intake WHERE id = given.id AND call IS NOT NULL LIMIT 1) one (bytes)
  ) sized WHERE bytes_so_far - bytes < 8388608;
  IF v_ids IS NULL THEN RETURN v_page; END IF;
  v_lease := jsonb_build_object('atMs', clock_us() / 1000, 'lastId', v_ids[cardinality(v_ids)],
    'forMs', least(1000, 250 + v_bytes / 1000));
  FOREACH h IN ARRAY v_heads LOOP PERFORM job_put_intake_lease(h, v_lease); END LOOP;
  RETURN jsonb_build_object('isLeased', true, 'ids', v_ids::text[],
    'isFull', (v_page -> 'isFull')::boolean OR v_bytes >= 8388608,
    'calls', CASE WHEN v_bytes <= 16000 THEN (
      SELECT jsonb_agg(jsonb_build_array(id::text, call) ORDER BY id) FROM job_intake
      WHERE id = ANY (v_ids) AND call IS NOT NULL) END);
END $f$;

CREATE FUNCTION job_list(p_queue bigint, p_state integer, p_has_group boolean DEFAULT false)
RETURNS bigint LANGUAGE plpgsql IMMUTABLE AS $f$
BEGIN
  RETURN p_queue * 16 + p_state
    + CASE WHEN p_has_group AND p_state < 2 THEN 8 ELSE 0 END;
END $f$;

CREATE FUNCTION job_lock_id(p_key text)
RETURNS bigint LANGUAGE sql STABLE AS $f$ SELECT hashtextextended(p_key, 'job_queues'::regclass::oid::bigint) $f$;

CREATE FUNCTION job_lower(INOUT h job_queues, p_state integer, p_score double precision, p_seq bigint)
RETURNS job_queues LANGUAGE plpgsql AS $f$
BEGIN
  IF p_score < h.low_scores[p_state + 1] OR p_score = h.low_scores[p_state + 1] AND p_seq < h.low_seqs[p_state + 1] THEN
    h.low_scores[p_state + 1] := p_score;
    h.low_seqs[p_state + 1] := p_seq;
  END IF;
END $f$;

CREATE FUNCTION job_marker_of(p_key text)
RETURNS text LANGUAGE sql IMMUTABLE AS $f$ SELECT chr(2) || 'unflushed ' || p_key $f$;

CREATE FUNCTION job_note_json(n job_notes, p_max_bytes integer)
RETURNS jsonb LANGUAGE plpgsql STABLE AS $f$
BEGIN
  RETURN jsonb_build_array(n.owner, n.name, n.key, n.exact_key, n.score, n.seq, n.value,
    job_text_json(n.content, p_max_bytes), n.version);
END $f$;

CREATE FUNCTION job_note_list(p_queue bigint, p_owner text, p_name text)
RETURNS text LANGUAGE plpgsql IMMUTABLE AS $f$
BEGIN
  RETURN p_queue::text || ' ' || p_name || ' ' || p_owner;
END $f$;

CREATE FUNCTION job_note_range(p_list text, r jsonb)
RETURNS SETOF job_notes LANGUAGE plpgsql STABLE AS $f$
DECLARE
  v_score float8 := r ->> 1;
  v_seq bigint := r ->> 2;
  v_max float8 := r ->> 3;
  v_offset bigint := r ->> 4;
  v_limit bigint := r ->> 5;
BEGIN
  IF (r ->> 0)::boolean THEN
    RETURN QUERY SELECT * FROM job_notes WHERE list = p_list AND (score, seq) < (v_score, v_seq)
    ORDER BY score DESC, seq DESC OFFSET v_offset LIMIT v_limit;
  ELSE
    RETURN QUERY SELECT * FROM job_notes WHERE list = p_list AND (score, seq) > (v_score, v_seq) AND score <= v_max
    ORDER BY score, seq OFFSET v_offset LIMIT v_limit;
  END IF;
END $f$;

CREATE FUNCTION job_open(p_former text, p_seen jsonb)
RETURNS jsonb LANGUAGE plpgsql AS $f$
DECLARE
  v_now text := job_incarnation() || '/' || (SELECT xmin FROM broker_version WHERE version = 1);
  v_store job_store;
  v_end job_restarts;
  v_has_lost boolean := false;
BEGIN
  -- A standby that is still catching up would look like a server that has lost commits.
  IF pg_is_in_recovery() THEN RAISE EXCEPTION 'the server is read-only, and the URL must lead to the primary'; END IF;
  SELECT * INTO STRICT v_store FROM job_store WHERE is_only;
  IF v_store.stage = 'rows' AND v_store.incarnation IS DISTINCT FROM v_now THEN
    SELECT * INTO STRICT v_store FROM job_store WHERE is_only FOR UPDATE;
    IF v_store.incarnation <> v_now THEN
      INSERT INTO job_restarts (incarnation, seqs, seq_of_others)
      SELECT v_store.incarnation, coalesce(jsonb_object_agg(key, seq), '{}'), v_store.seq FROM job_all_heads();
      DELETE FROM job_restarts
      WHERE number <= (SELECT number FROM job_restarts ORDER BY number DESC OFFSET 100 LIMIT 1);
    END IF;
    UPDATE job_store SET incarnation = v_now WHERE is_only;
  END IF;
  IF v_store.stage = 'rows' AND p_former <> v_now THEN
    SELECT * INTO v_end FROM job_restarts WHERE incarnation = p_former ORDER BY number DESC LIMIT 1;
    v_has_lost := EXISTS (SELECT FROM jsonb_each_text(p_seen)
      WHERE value::bigint > coalesce((v_end.seqs ->> key)::bigint, v_end.seq_of_others, 0));
  END IF;
  -- The ids of the lost jobs may still be in use outside.
  IF v_has_lost THEN
    UPDATE job_store SET ids_skipped_in = v_now,
      last_id = greatest(last_id, (SELECT max(h.last_id) FROM job_all_heads() h)) + 100000000
    WHERE is_only AND ids_skipped_in IS DISTINCT FROM v_now;
  END IF;
  RETURN jsonb_build_object('stage', v_store.stage, 'incarnation', v_now, 'hasLost', v_has_lost,
    'identity', v_store.id || '/' || current_database(), 'jobCount', job_count_all(true), 'nowMs', clock_us() / 1000,
    'startedAtMs', (extract(epoch FROM pg_postmaster_start_time()) * 1000)::bigint);
END $f$;

CREATE FUNCTION job_poll(p_incarnation text, p_keys text[], p_watched text[])
RETURNS jsonb LANGUAGE plpgsql AS $f$
DECLARE
  h job_queues;
BEGIN
  SET LOCAL synchronous_commit = off;
  FOREACH h IN ARRAY job_heads(p_incarnation, p_watched) LOOP
    CONTINUE WHEN h.id IS NULL OR h.events_watched_until > clock_us() / 1000 + 30000
      OR NOT pg_try_advisory_xact_lock(job_lock_id(h.key));
    SELECT * INTO h FROM job_queues WHERE key = h.key ORDER BY revision DESC LIMIT 1;
    CONTINUE WHEN NOT FOUND;
    h.events_watched_until := clock_us() / 1000 + 60000;
    PERFORM job_save_head(h);
  END LOOP;
  RETURN (SELECT job_response('read', job_heads(p_incarnation, p_keys)));
END $f$;

CREATE FUNCTION job_promote(INOUT h job_queues, p_now double precision, p_version bigint, OUT o_events text[])
RETURNS record LANGUAGE plpgsql AS $f$
DECLARE
  j record;
  v_state integer;
BEGIN
  FOR j IN SELECT key, exact_key, score, priority, group_key FROM job_rows
    WHERE list = job_list(h.id, 2) AND (score, seq) >= (h.low_scores[3], h.low_seqs[3]) AND score <= p_now
    ORDER BY score, seq LIMIT 1000
  LOOP
    v_state := (j.priority <> 0)::integer;
    h.seq := h.seq + 1;
    UPDATE job_rows
    SET state = v_state, score = j.priority, seq = h.seq, delay = 0, ready_at = j.score, version = p_version
    WHERE queue_id = h.id AND key = j.key;
    h.counts[3] := h.counts[3] - 1;
    h.counts[v_state + 1] := h.counts[v_state + 1] + 1;
    h := job_lower(h, v_state, j.priority, h.seq);
    IF j.group_key IS NOT NULL THEN PERFORM job_refresh_group(h, j.group_key, h.seq); END IF;
    o_events := o_events || ('6,"event","waiting","jobId",' || job_id_json(j.key, j.exact_key) || ',"prev","delayed"');
  END LOOP;
  h := job_find_next_due(h);
END $f$;

CREATE FUNCTION job_put_events(INOUT h job_queues, p_now double precision, p_seq bigint, p_count bigint, p_text text)
RETURNS job_queues LANGUAGE plpgsql AS $f$
BEGIN
  h.event_ms := greatest(h.event_ms, p_now);
  INSERT INTO job_notes (queue_id, owner, name, key, score, seq, version, value, content)
  VALUES (h.id, '', 'events', p_seq, h.event_ms, p_seq, p_seq, p_count, p_text);
  h.event_seq := p_seq;
  h.event_count := h.event_count + p_count;
  h.event_bytes := h.event_bytes + octet_length(p_text);
END $f$;

CREATE FUNCTION job_put_intake_lease(h job_queues, p_lease jsonb)
RETURNS void LANGUAGE plpgsql AS $f$
DECLARE
  v_client text := chr(2) || 'intake ' || h.key;
  v_number bigint :=
    coalesce((SELECT number FROM job_receipts WHERE client = v_client ORDER BY number DESC LIMIT 1), 0);
  v_bounds record := job_intake_bounds(h);
  v_from xid8;
  v_open xid8[];
BEGIN
  SELECT next.xid, ARRAY(
    SELECT open.xid FROM pg_snapshot_xip(pg_current_snapshot()) open (xid) WHERE open.xid < next.xid
    UNION
    SELECT open.xid FROM unnest(v_bounds.o_open) open (xid)
    WHERE (SELECT true FROM job_intake i WHERE queue_key = h.key AND i.xid = open.xid LIMIT 1)
    ORDER BY 1)
  INTO v_from, v_open
  FROM (SELECT least(pg_snapshot_xmax(pg_current_snapshot()),
    (SELECT xid FROM job_intake WHERE queue_key = h.key AND xid >= v_bounds.o_from ORDER BY xid LIMIT 1))) next (xid);
  PERFORM job_put_receipt(v_client, v_number + 1, v_number + 1, NULL,
    p_lease || jsonb_build_object('incarnation', h.intake_incarnation, 'from', v_from::text, 'open', v_open::text));
END $f$;

CREATE FUNCTION job_put_receipt(p_client text, p_number bigint, p_floor bigint, p_outcome text, p_result jsonb)
RETURNS void LANGUAGE plpgsql AS $f$
DECLARE
  v_floor bigint := coalesce((SELECT floor FROM job_receipts WHERE client = p_client ORDER BY number DESC LIMIT 1), 0);
BEGIN
  WITH seen AS (DELETE FROM job_receipts WHERE client = p_client AND number >= v_floor AND number < p_floor)
  INSERT INTO job_receipts (client, number, floor, outcome, result)
  VALUES (p_client, p_number, greatest(v_floor, p_floor), p_outcome, p_result);
END $f$;

CREATE FUNCTION job_range(p_queue bigint, p_state integer, r jsonb)
RETURNS SETOF job_rows LANGUAGE plpgsql STABLE AS $f$
DECLARE
  v_score float8 := r ->> 1;
  v_seq bigint := r ->> 2;
  v_max float8 := r ->> 3;
  v_offset bigint := r ->> 4;
  v_limit bigint := r ->> 5;
  v_list bigint := job_list(p_queue, p_state);
BEGIN
  IF (r ->> 0)::boolean THEN
    RETURN QUERY SELECT * FROM (
      (SELECT * FROM job_rows WHERE list = v_list AND (score, seq) < (v_score, v_seq) ORDER BY score DESC, seq DESC)
      UNION ALL
      (SELECT * FROM job_rows WHERE list = v_list + 8 AND (score, seq) < (v_score, v_seq) ORDER BY score DESC, seq DESC)
    ) both_lists ORDER BY score DESC, seq DESC OFFSET v_offset LIMIT v_limit;
  ELSE
    RETURN QUERY SELECT * FROM (
      (SELECT * FROM job_rows WHERE list = v_list AND (score, seq) > (v_score, v_seq) AND score <= v_max
        ORDER BY score, seq)
      UNION ALL
      (SELECT * FROM job_rows WHERE list = v_list + 8 AND (score, seq) > (v_score, v_seq) AND score <= v_max
        ORDER BY score, seq)
    ) both_lists ORDER BY score, seq OFFSET v_offset LIMIT v_limit;
  END IF;
END $f$;

CREATE FUNCTION job_read(p_incarnation text, p_keys text[], p_questions jsonb)
RETURNS SETOF jsonb LANGUAGE plpgsql STABLE AS $f$
DECLARE
  v_heads job_queues[] := job_heads(p_incarnation, p_keys);
  v_difference jsonb;
BEGIN
  RETURN NEXT job_response('read', v_heads);
  FOREACH v_difference IN ARRAY job_differences(v_heads, p_questions) LOOP
    RETURN NEXT job_answers(v_heads, p_questions, ARRAY[v_difference]) -> 0;
  END LOOP;
END $f$;

CREATE FUNCTION job_read_settings(INOUT h job_queues)
RETURNS job_queues LANGUAGE plpgsql AS $f$
DECLARE
  v_meta jsonb;
  v_limits jsonb := (SELECT value FROM job_notes WHERE list = job_note_list(h.id, '', 'group-limits'));
  v_before jsonb := jsonb_build_array(h.group_concurrency, h.group_rate_max, h.group_rate_ms);
  v_has_new_limits boolean;
  v_key text;
BEGIN
  SELECT jsonb_object_agg(key, substring(value FROM '^" *(-?[0-9]{1,30}([.][0-9]{1,30})?) *"$')) INTO v_meta
  FROM job_notes WHERE list = job_note_list(h.id, '', 'meta');
  h.is_paused := v_meta -> 'paused' IS NOT NULL OR EXISTS (SELECT FROM job_notes WHERE queue_id = h.id AND owner = '' AND name = 'drain');
  h.concurrency := v_meta ->> 'concurrency';
  h.rate_max := v_meta ->> 'max';
  h.rate_ms := v_meta ->> 'duration';
  h.max_events := v_meta ->> 'opts.maxLenEvents';
  h.group_concurrency := v_limits ->> 'concurrency';
  h.group_rate_max := v_limits #>> '{rate,max}';
  h.group_rate_ms := v_limits #>> '{rate,duration}';
  v_has_new_limits := v_before <> jsonb_build_array(h.group_concurrency, h.group_rate_max, h.group_rate_ms);
  IF EXISTS (SELECT FROM job_notes WHERE queue_id = h.id AND owner = '' AND name = 'group-refresh' AND key = 'pending') THEN
    h.first_window_end := 0;
    DELETE FROM job_notes WHERE queue_id = h.id AND owner = '' AND name = 'group-refresh' AND key = 'cursor' AND v_has_new_limits;
  ELSIF v_has_new_limits THEN
    FOR v_key IN SELECT key FROM job_groups WHERE queue_id = h.id LOOP
      PERFORM job_refresh_group(h, v_key, h.seq);
    END LOOP;
  END IF;
END $f$;

CREATE FUNCTION job_refresh_group(h job_queues, p_key text, p_turn bigint, p_started_at double precision DEFAULT NULL::double precision)
RETURNS void LANGUAGE plpgsql AS $f$
DECLARE
  g job_groups;
  v_has_resumed boolean := EXISTS (SELECT FROM job_rows WHERE group_list = job_group_list(h.id, p_key, 'resumed'));
  v_own jsonb := (SELECT value FROM job_notes
    WHERE queue_id = h.id AND owner = '' AND name = 'group-settings' AND key = p_key);
  v_concurrency bigint := coalesce((v_own ->> 'concurrency')::bigint, h.group_concurrency);
  v_rate_max bigint := coalesce((v_own #>> '{rate,max}')::bigint, h.group_rate_max);
  v_rate_ms bigint := coalesce((v_own #>> '{rate,duration}')::bigint, h.group_rate_ms, 0);
BEGIN
  SELECT * INTO g FROM job_groups WHERE queue_id = h.id AND key = p_key;
  IF p_started_at IS NOT NULL AND v_rate_max IS NOT NULL THEN
    IF g.window_end > p_started_at THEN
      g.window_starts := g.window_starts + 1;
    ELSE
      g.window_end := p_started_at + v_rate_ms;
      g.window_starts := 1;
    END IF;
  END IF;
  g.window_starts := coalesce(g.window_starts, 0);
  g.window_from := g.window_end - v_rate_ms;
  IF v_has_resumed OR EXISTS (SELECT FROM job_rows WHERE group_list = job_group_list(h.id, p_key, 'fresh')) THEN
    IF g.turn IS NULL OR p_started_at IS NOT NULL THEN g.turn := p_turn; END IF;
  ELSE
    g.turn := NULL;
  END IF;
  g.is_open := g.turn IS NOT NULL AND v_own -> 'isPaused' IS NULL AND (g.window_starts >= v_rate_max) IS NOT TRUE;
  IF g.is_open AND v_concurrency IS NOT NULL THEN
    g.is_open := v_concurrency > (SELECT count(*) FROM job_rows
        WHERE group_list = job_group_list(h.id, p_key, 'active'))
      AND (v_concurrency > 1 OR v_has_resumed
        OR NOT EXISTS (SELECT FROM job_rows WHERE group_list = job_group_list(h.id, p_key, 'backoff')));
  END IF;
  IF g.turn IS NULL AND g.window_end IS NULL THEN
    IF g.key IS NOT NULL THEN DELETE FROM job_groups WHERE queue_id = h.id AND key = p_key; END IF;
  ELSIF g.key IS NULL THEN
    INSERT INTO job_groups VALUES (h.id, g.turn, g.window_end, g.window_from, g.window_starts, g.is_open, p_key);
  ELSE
    UPDATE job_groups SET (turn, window_end, window_from, window_starts, is_open)
      = (g.turn, g.window_end, g.window_from, g.window_starts, g.is_open)
    WHERE queue_id = h.id AND key = p_key AND (turn, window_end, window_from, window_starts, is_open)
      IS DISTINCT FROM (g.turn, g.window_end, g.window_from, g.window_starts, g.is_open);
  END IF;
END $f$;

CREATE FUNCTION job_response(p_outcome text, p_heads job_queues[], p_statuses jsonb DEFAULT NULL::jsonb)
RETURNS jsonb LANGUAGE plpgsql STABLE AS $f$
DECLARE
  v_may_be_unsafe boolean := current_setting('synchronous_standby_names') <> '';
  h job_queues;
BEGIN
  IF p_statuses IS NULL THEN
    p_statuses := '[]';
    FOREACH h IN ARRAY p_heads LOOP
      p_statuses := p_statuses || jsonb_build_array(job_status(h, job_has_intake(h)));
    END LOOP;
  END IF;
  FOREACH h IN ARRAY p_heads LOOP
    EXIT WHEN v_may_be_unsafe OR p_outcome = 'stored';
    v_may_be_unsafe := EXISTS (SELECT FROM job_receipts WHERE client = job_marker_of(h.key) AND number = h.seq);
  END LOOP;
  RETURN jsonb_build_object('outcome', p_outcome, 'statuses', p_statuses, 'nowMs', clock_us() / 1000,
    'hasStandby', v_may_be_unsafe);
END $f$;

CREATE FUNCTION job_row_json(j job_rows, p_max_bytes integer)
RETURNS jsonb LANGUAGE plpgsql STABLE AS $f$
BEGIN
  RETURN jsonb_build_array(j.key, j.exact_key, j.state, j.score, j.seq, j.created_at, j.priority, j.delay,
    j.attempts_made, j.attempts_started, j.processed_on, j.ready_at, j.worker, j.is_worker_unnamed, j.lock_token,
    j.lock_ms, j.lock_until, j.group_key, j.has_parent, j.details, job_text_json(j.body, p_max_bytes),
    job_text_json(j.result, p_max_bytes), job_text_json(j.data, p_max_bytes), job_text_json(j.progress, p_max_bytes),
    job_text_json(j.failed_reason, p_max_bytes), job_text_json(j.stacktrace, p_max_bytes), j.version);
END $f$;

CREATE FUNCTION job_save_head(h job_queues)
RETURNS void LANGUAGE plpgsql AS $f$
DECLARE
  v_revision bigint := h.revision;
  v_is_new boolean;
BEGIN
  h.revision := v_revision + 1;
  WITH former AS (DELETE FROM job_queues WHERE key = h.key AND revision = v_revision RETURNING id)
  INSERT INTO job_queues SELECT h.* RETURNING NOT EXISTS (SELECT FROM former) INTO v_is_new;
  IF v_is_new THEN PERFORM job_use_queue_id(h.id); END IF;
END $f$;

CREATE FUNCTION job_settle(p_incarnation text, p_client text, p_number bigint, p_keys text[])
RETURNS jsonb LANGUAGE plpgsql AS $f$
DECLARE
  v_result jsonb;
BEGIN
  PERFORM pg_advisory_xact_lock(job_lock_id(p_client));
  SELECT result INTO v_result FROM job_receipts WHERE client = p_client AND number = p_number;
  IF NOT FOUND THEN PERFORM job_put_receipt(p_client, p_number, p_number, NULL, NULL); END IF;
  RETURN (SELECT job_response(CASE WHEN v_result IS NULL THEN 'lost' ELSE 'found' END, job_heads(p_incarnation, p_keys))
    || coalesce(v_result, '{}'));
END $f$;

CREATE FUNCTION job_short_step(p_incarnation text, p_client text, p_number bigint, p_key text, p_marker text, p_blob bytea, p_now double precision, p_seqs bigint, p_waits_for_intake boolean, p_links text[], p_added jsonb, p_completed jsonb, p_keeps jsonb, p_takers jsonb, p_drained_follows_claim boolean, p_event_seq bigint, p_event_count bigint, p_event_text jsonb)
RETURNS text LANGUAGE plpgsql AS $f$
DECLARE
  h job_queues;
  v_found record;
  v_clock bigint;
  v_base bigint;
  v_first_intake xid8;
  v_has_intake boolean := false;
  v_added bigint := 0;
  v_completed bigint := 0;
  v_claimed bigint := 0;
  v_kept tid[];
  v_removed tid[];
  v_has_all boolean;
  v_tids tid[];
  v_budget integer := 48000;
  v_rows text[];
  v_results text[];
  v_rule_events text := job_text(p_event_text, p_blob, NULL);
  v_events text[];
  v_text text;
  v_receipt text;
  v_status text;
  v_void text;
  j record;
BEGIN
  v_void := pg_advisory_xact_lock(job_lock_id(p_client))::text || pg_advisory_xact_lock(job_lock_id(p_key));
  SELECT q AS head, r.number, clock_us() / 1000 AS clock, pg_snapshot_xmin(pg_current_snapshot()) AS oldest_open,
    (SELECT true FROM job_receipts WHERE client = chr(2) || 'intake ' || p_key ORDER BY number DESC LIMIT 1)
      OR (SELECT true FROM job_intake WHERE queue_key = ANY (p_links || p_key) AND xid >= (q).intake_from LIMIT 1)
      AS may_have_intake
  INTO v_found
  FROM (SELECT q FROM job_queues q WHERE key = p_key ORDER BY revision DESC LIMIT 1) head,
    (SELECT number FROM job_receipts WHERE client = p_client ORDER BY number DESC LIMIT 1) r
  WHERE r.number < p_number AND (q).intake_incarnation = p_incarnation
    AND p_incarnation = job_incarnation() || '/' || (SELECT xmin FROM broker_version WHERE version = 1)
    AND (q).last_id >= (SELECT last_id FROM job_store WHERE is_only)
    AND current_setting('extra_float_digits')::integer > 0;
  h := v_found.head;
  IF (NOT (h.is_paused OR h.has_groups) AND h.reserved_by IS NULL
    AND coalesce(h.concurrency, h.rate_max, h.first_window_end) IS NULL) IS NOT TRUE THEN RETURN NULL; END IF;
  v_clock := v_found.clock;
  v_base := h.seq;
  IF p_takers IS NOT NULL THEN
    IF h.counts[2] > 0
      OR h.counts[3] > 0 AND h.low_scores[3] <= p_now THEN RETURN NULL; END IF;
  END IF;
  IF v_rule_events IS NOT NULL THEN
    IF ((h.low_scores[1], h.low_seqs[1]) <= (0, v_base)
      AND h.activity_minute = floor(p_now / 60000)) IS NOT TRUE THEN RETURN NULL; END IF;
  END IF;
  IF v_found.may_have_intake THEN
    IF job_has_linked_intake(ARRAY[h], jsonb_build_array(p_links)) THEN RETURN NULL; END IF;
    v_first_intake := job_first_intake(h);
    v_has_intake := v_first_intake IS NOT NULL;
    IF v_has_intake AND p_waits_for_intake THEN RETURN NULL; END IF;
  END IF;

  IF p_completed IS NOT NULL THEN
    SELECT bool_and(tid IS NOT NULL), array_agg(tid) FILTER (WHERE is_kept), array_agg(tid) FILTER (WHERE NOT is_kept),
      count(*)
    INTO v_has_all, v_kept, v_removed, v_completed
    FROM (SELECT c -> 2 IS NOT NULL, (SELECT ctid FROM job_rows
        WHERE queue_id = h.id AND key = c ->> 0 AND version = (c -> 1)::bigint
        FOR UPDATE SKIP LOCKED)
      FROM jsonb_array_elements(p_completed) c OFFSET 0) locked (is_kept, tid);
    IF NOT v_has_all THEN RETURN NULL; END IF;
    -- A statement of its own sees a completion that has just committed.
    PERFORM FROM jsonb_array_elements(p_completed) c
    WHERE (SELECT true FROM job_notes WHERE queue_id = h.id AND owner = c ->> 0 LIMIT 1);
    IF FOUND THEN RETURN NULL; END IF;
    h.counts[5] := h.counts[5] - v_completed;
    IF v_removed IS NOT NULL THEN DELETE FROM job_rows WHERE ctid = ANY (v_removed); END IF;
    IF v_kept IS NOT NULL THEN
      FOR j IN
        UPDATE job_rows SET state = 5, version = v_base + 1, attempts_made = attempts_made + 1,
          lock_token = NULL, lock_ms = NULL, lock_until = NULL, (seq, score, result) = (
            SELECT v_base + (c -> 2)::bigint, (c -> 3)::float8,
              job_text(c -> 4, p_blob, NULL)
            FROM (SELECT p_completed -> array_position(v_kept, ctid) - 1 OFFSET 0) completed (c))
        WHERE ctid = ANY (v_kept) RETURNING score, seq
      LOOP
        h.counts[6] := h.counts[6] + 1;
        IF (j.score, j.seq) < (h.low_scores[6], h.low_seqs[6]) THEN
          h := job_lower(h, 5, j.score, j.seq);
        END IF;
      END LOOP;
    END IF;
    FOR i IN 0 .. jsonb_array_length(p_keeps) - 1 LOOP
      h := job_keep(h, 5, (p_keeps -> i ->> 3)::float8,
        (p_keeps -> i ->> 4)::float8, (p_keeps -> i ->> 5)::float8);
    END LOOP;
  END IF;
  IF p_added IS NOT NULL THEN
    INSERT INTO job_rows (queue_id, version, key, state, score, seq, created_at, priority, delay, attempts_made,
      attempts_started, body)
    SELECT h.id, v_base + 1, h.last_id + n, 0, 0, v_base + (a -> 0)::bigint,
      (a -> 1)::float8, 0, 0, 0, 0, job_text(a -> 2, p_blob, NULL)
    FROM jsonb_array_elements(p_added) WITH ORDINALITY added (a, n);
    GET DIAGNOSTICS v_added = ROW_COUNT;
    h.counts[1] := h.counts[1] + v_added;
    FOR i IN 1 .. v_added LOOP
      v_rule_events := replace(v_rule_events, concat(p_marker, '1.', i, p_marker), (h.last_id + i)::text);
    END LOOP;
  END IF;
  h.seq := v_base + p_seqs;

  IF p_takers IS NOT NULL THEN
    IF h.counts[1] > 0 THEN
      FOR j IN SELECT ctid, score, seq FROM job_rows
        WHERE list = job_list(h.id, 0)
          AND (score, seq) >= (h.low_scores[1], h.low_seqs[1])
        ORDER BY score, seq LIMIT jsonb_array_length(p_takers)
      LOOP
        v_tids := v_tids || j.ctid;
        h.low_scores[1] := j.score;
        h.low_seqs[1] := j.seq;
      END LOOP;
      v_claimed := coalesce(cardinality(v_tids), 0);
      FOR j IN
        UPDATE job_rows SET state = 4, score = 0, version = v_base + 1, processed_on = p_now,
          attempts_started = attempts_started + 1, (seq, worker, is_worker_unnamed, lock_token, lock_ms, lock_until) = (
            SELECT h.seq + n, coalesce(t ->> 3, worker),
              CASE WHEN t ->> 3 IS NULL AND worker IS NOT NULL THEN true END,
              t ->> 1, (t ->> 2)::float8, v_clock + (t ->> 2)::float8
            FROM (SELECT n, p_takers -> n - 1 FROM array_position(v_tids, ctid) n OFFSET 0) taker (n, t))
        WHERE ctid = ANY (v_tids)
        RETURNING (seq - h.seq)::integer AS n, job_id_json(key, exact_key) AS id, job_rows AS job
      LOOP
        v_events[j.n] := format('0,%s,6,"event","active","jobId",%s,"prev","waiting"', v_claimed - j.n, j.id);
        v_text := p_takers -> j.n - 1 ->> 0;
        v_results[j.n] := format('"%s":{"claim":%s}', v_text, h.seq + j.n);
        CONTINUE WHEN v_budget <= 0;
        v_text := format('[%s,%s]', v_text, job_row_json(j.job, v_budget / 2));
        v_budget := v_budget - octet_length(v_text);
        v_rows := v_rows || v_text;
      END LOOP;
      h.seq := h.seq + v_claimed;
      h.counts[1] := h.counts[1] - v_claimed;
      h.counts[5] := h.counts[5] + v_claimed;
    END IF;
    FOR i IN v_claimed .. jsonb_array_length(p_takers) - 1 LOOP
      v_results := v_results || format('"%s":{"value":{%s}}', p_takers -> i ->> 0,
        CASE WHEN h.counts[3] > 0 THEN '"nextDueAt":' || to_json(h.low_scores[3]) END);
    END LOOP;
  END IF;
  v_receipt := format('"bases":[%s,%s],"results":{%s}', v_base, h.last_id, array_to_string(v_results, ','));
  IF v_rule_events IS NULL AND v_claimed = 0 THEN
    RETURN format('{"outcome":"unchanged","isShort":true,"nowMs":%s,"statuses":[%s],%s}', v_clock,
      job_status(v_found.head, v_has_intake), v_receipt);
  END IF;
  IF p_drained_follows_claim IS NOT NULL THEN
    IF h.counts[1] + h.counts[2] + h.counts[5] = 0
      AND (h.counts[3] = 0 OR NOT p_drained_follows_claim) THEN
      v_events := ARRAY['0,0,2,"event","drained"'];
    END IF;
  END IF;

  IF v_rule_events IS NOT NULL THEN
    IF h.event_count > 1.1 * coalesce(h.max_events, 10000) OR h.event_bytes > 64 * 1024 * 1024 THEN
      h := job_trim_events(h, coalesce(h.max_events, 10000));
    END IF;
    h := job_put_events(h, p_now, v_base + p_event_seq, p_event_count, v_rule_events);
  END IF;
  IF v_events IS NOT NULL THEN
    h.seq := h.seq + cardinality(v_events);
    h := job_put_events(h, p_now, h.seq, cardinality(v_events), '[' || array_to_string(v_events, ',') || ']');
  END IF;
  IF v_has_intake THEN
    -- Busy nodes would all take in the same rows, so only one at a time is told of them.
    v_has_intake := (v_clock - h.intake_offered_at BETWEEN 0 AND 25) IS NOT TRUE;
    IF v_has_intake THEN h.intake_offered_at := v_clock; END IF;
  END IF;
  h.ready_at := CASE WHEN h.counts[1] + h.counts[2] > 0 THEN 0
    WHEN h.counts[3] > 0 THEN h.low_scores[3] END;
  WITH head AS (
    UPDATE job_queues SET revision = revision + 1, seq = h.seq, last_id = last_id + v_added, counts = h.counts,
      low_scores = h.low_scores, low_seqs = h.low_seqs, ready_at = h.ready_at, event_ms = h.event_ms,
      event_seq = h.event_seq, event_count = h.event_count, event_bytes = h.event_bytes, events_from = h.events_from,
      activity[1] = activity[1] + v_added, activity[4] = activity[4] + v_added,
      activity[2] = activity[2] + v_completed, activity[5] = activity[5] + v_completed,
      intake_offered_at = h.intake_offered_at, intake_from = least(v_first_intake, v_found.oldest_open)
    WHERE key = p_key AND revision = h.revision),
  seen AS (DELETE FROM job_receipts WHERE client = p_client AND number = v_found.number)
  INSERT INTO job_receipts (client, number, floor, result)
  VALUES (p_client, p_number, p_number, ('{' || v_receipt || '}')::jsonb), (job_marker_of(p_key), h.seq, 0, NULL);
  v_status := format('[%s,%s,%s,%s,true,', h.seq, coalesce(to_json(h.ready_at), 'null'), h.event_ms, h.event_seq);
  IF h.ready_at < coalesce((v_found.head).ready_at, 'Infinity') OR h.events_watched_until > v_clock THEN
    v_void := pg_notify('mmmq_jobs_' || 'job_queues'::regclass::oid, format('[%s,%sfalse]]', to_json(p_key), v_status));
  END IF;
  v_void := set_config('mmmq.marked', format('{%s}', h.seq), false) || set_config('synchronous_commit', 'off', true);
  RETURN format('{"outcome":"stored","isShort":true,"nowMs":%s,"statuses":[%s%s]],%s,"rows":[%s]}', v_clock, v_status,
    v_has_intake::text, v_receipt, array_to_string(v_rows, ','));
END $f$;

CREATE FUNCTION job_status(h job_queues, p_has_intake boolean)
RETURNS jsonb LANGUAGE plpgsql STABLE AS $f$
BEGIN
  -- The id of the last event is given only if that event can be read.
  RETURN jsonb_build_array(h.seq, h.ready_at, CASE WHEN h.event_count > 0 THEN h.event_ms ELSE 0 END,
    CASE WHEN h.event_count > 0 THEN h.event_seq ELSE 0 END, h.id IS NOT NULL, p_has_intake);
END $f$;

CREATE FUNCTION job_step(p_incarnation text, p_client text, p_number bigint, p_keys text[], p_marker text, p_plan text, p_blob bytea)
RETURNS jsonb LANGUAGE plpgsql AS $f$
DECLARE
  v_heads job_queues[];
  v_ids bigint[] := '{}';
  v_bases bigint[] := '{0}';
  v_clock bigint := clock_us() / 1000;
  v_waited bigint;
  v_plan jsonb;
  v_list jsonb;
  v_found jsonb[] := '{}';
  v_statuses jsonb := '[]';
  v_results jsonb := '{}';
  v_rows jsonb := '[]';
  v_has_changed boolean;
  v_last record;
  v_out record;
  v_void text;
  h job_queues;
  v jsonb;
BEGIN
  v_void := pg_advisory_xact_lock(job_lock_id(p_client));
  IF cardinality(p_keys) = 1 THEN
    v_void := pg_advisory_xact_lock(job_lock_id(p_keys[1]));
  ELSE
    PERFORM pg_advisory_xact_lock(job_lock_id(key))
    FROM (SELECT key FROM unnest(p_keys) key ORDER BY key COLLATE "C") in_order;
  END IF;
  v_heads := job_heads(p_incarnation, p_keys);
  SELECT number, floor INTO v_last FROM job_receipts WHERE client = p_client ORDER BY number DESC LIMIT 1;
  IF v_last.number >= p_number THEN RAISE EXCEPTION 'the node has given up this step'; END IF;
  v_waited := clock_us() / 1000 - v_clock;
  v_clock := v_clock + v_waited;
  FOREACH h IN ARRAY v_heads LOOP
    -- No reservation lasts five seconds. One that ends later began while the clock was ahead.
    IF h.reserved_by <> p_client AND h.reserved_until - v_clock BETWEEN 0 AND 5000 THEN
      RETURN job_response('reserved', v_heads);
    END IF;
    v_bases[1] := greatest(v_bases[1], h.seq);
    v_bases := v_bases || h.last_id;
    v_ids := v_ids || h.id;
  END LOOP;
  IF strpos(p_plan, p_marker) = 0 THEN
    v_plan := p_plan;
  ELSE
    -- Every second part is a placeholder: the index of a base, a dot, and what to add to it.
    SELECT string_agg(CASE WHEN n % 2 = 1 THEN part
      ELSE (v_bases[split_part(part, '.', 1)::integer + 1] + split_part(part, '.', 2)::bigint)::text END, '')
    INTO v_plan FROM unnest(string_to_array(p_plan, p_marker)) WITH ORDINALITY AS parts (part, n);
  END IF;

  IF v_plan -> 'links' <> '[[]]' AND job_has_linked_intake(v_heads, v_plan -> 'links') THEN
    RETURN job_response('intake', v_heads);
  END IF;
  v_list := v_plan -> 'afterIntake';
  FOR i IN 0 .. jsonb_array_length(v_list) - 1 LOOP
    IF job_has_intake(v_heads[(v_list ->> i)::integer]) THEN RETURN job_response('intake', v_heads); END IF;
  END LOOP;
  -- These locks come before the checks, which then see a completion that has just committed.
  IF v_plan -> 'endedAttempts' <> '[]' THEN
    SELECT array_agg(to_jsonb(n - 1)) INTO v_found
    FROM jsonb_array_elements(v_plan -> 'endedAttempts') WITH ORDINALITY ended (e, n)
    WHERE coalesce(
      (SELECT false FROM job_rows WHERE queue_id = v_ids[(e ->> 0)::integer] AND key = e ->> 1
        FOR UPDATE SKIP LOCKED),
      (SELECT true FROM job_rows WHERE queue_id = v_ids[(e ->> 0)::integer] AND key = e ->> 1));
  END IF;
  IF cardinality(v_found) > 0 THEN
    SET LOCAL synchronous_commit = off;
    RETURN job_response('held', v_heads) || jsonb_build_object('held', v_found);
  END IF;

  IF v_plan -> 'questions' <> '[]' THEN
    -- A statement of its own has a new snapshot.
    SELECT job_differences(v_heads, v_plan -> 'questions') INTO v_found;
  END IF;
  IF cardinality(v_found) > 0 THEN
    SET LOCAL synchronous_commit = off;
    FOREACH h IN ARRAY v_heads LOOP
      CONTINUE WHEN h.id IS NULL OR NOT v_plan ? 'reserveMs';
      h.reserved_by := p_client;
      h.reserved_until := clock_us() / 1000 + (v_plan ->> 'reserveMs')::bigint;
      PERFORM job_save_head(h);
    END LOOP;
    IF cardinality(v_found) <= 200 THEN
      SELECT job_answers(v_heads, v_plan -> 'questions', v_found) INTO v;
    END IF;
    RETURN job_response('conflict', v_heads) || jsonb_build_object('answers',
      CASE WHEN cardinality(v_found) <= 200 AND pg_column_size(v) < 48000 THEN v END);
  END IF;

  v_has_changed := v_plan ? 'mustWrite';
  v_list := v_plan -> 'takenIn';
  FOR i IN 0 .. jsonb_array_length(v_list) - 1 LOOP
    DELETE FROM job_intake WHERE id = (v_list ->> i)::bigint;
    v_has_changed := true;
  END LOOP;
  FOR i IN 1 .. cardinality(v_heads) LOOP
    v_out := job_apply(v_heads[i], v_plan -> 'queues' -> i - 1, p_blob, (v_plan ->> 'now')::float8,
      v_bases[1] + 1, v_bases[1] + (v_plan ->> 'seqs')::bigint);
    v_statuses := v_statuses || jsonb_build_array(v_out.o_status);
    v_results := v_results || v_out.o_results;
    v_rows := v_rows || v_out.o_rows;
    v_has_changed := v_has_changed OR v_out.o_has_changed;
  END LOOP;
  v := jsonb_build_object('bases', v_bases, 'results', v_results);
  IF v_has_changed THEN
    -- A node needs only its last receipt.
    WITH seen AS (DELETE FROM job_receipts WHERE client = p_client AND number >= v_last.floor AND number < p_number)
    INSERT INTO job_receipts (client, number, floor, result) VALUES (p_client, p_number, p_number, v);
    -- Each is [client, number, floor, outcome, the number of the action that gives the result].
    v_list := v_plan -> 'receipts';
    FOR i IN 0 .. jsonb_array_length(v_list) - 1 LOOP
      PERFORM job_put_receipt(r ->> 0, (r ->> 1)::bigint,
        (r ->> 2)::bigint, r ->> 3, v_results -> (r ->> 4))
      FROM (SELECT v_list -> i) one (r);
    END LOOP;
  END IF;
  RETURN job_response(CASE WHEN v_has_changed THEN 'stored' ELSE 'unchanged' END, v_heads, v_statuses)
    || v || jsonb_build_object('rows', v_rows, 'waitedMs', v_waited);
END $f$;

CREATE FUNCTION job_step_early(p_incarnation text, p_client text, p_number bigint, p_keys text[], p_marker text, p_plan text, p_blob bytea)
RETURNS jsonb LANGUAGE plpgsql AS $f$
DECLARE
  v_response jsonb := job_step(p_incarnation, p_client, p_number, p_keys, p_marker, p_plan, p_blob);
  v_base bigint := v_response -> 'bases' ->> 0;
  v_seqs bigint[];
  v_status jsonb;
BEGIN
  IF v_response ->> 'outcome' <> 'stored' OR cardinality(p_keys) = 0 THEN RETURN v_response; END IF;
  FOR i IN 1 .. cardinality(p_keys) LOOP
    v_status := v_response -> 'statuses' -> i - 1;
    v_seqs[i] := v_status ->> 0;
    IF v_seqs[i] <= v_base OR NOT (v_status ->> 4)::boolean THEN RETURN v_response; END IF;
  END LOOP;
  FOR i IN 1 .. cardinality(p_keys) LOOP
    INSERT INTO job_receipts (client, number, floor) VALUES (job_marker_of(p_keys[i]), v_seqs[i], 0);
  END LOOP;
  PERFORM set_config('mmmq.marked', v_seqs::text, false), set_config('synchronous_commit', 'off', true);
  RETURN v_response;
END $f$;

CREATE FUNCTION job_text(p jsonb, p_blob bytea, p_present text)
RETURNS text LANGUAGE sql STABLE AS $f$
  SELECT CASE jsonb_typeof(p)
    WHEN 'array' THEN convert_from(substr(p_blob, (p ->> 0)::integer, (p ->> 1)::integer), 'UTF8')
    WHEN 'boolean' THEN p_present ELSE p #>> '{}' END
$f$;

CREATE FUNCTION job_text_json(p_text text, p_max_bytes integer)
RETURNS jsonb LANGUAGE sql STABLE AS $f$
  SELECT CASE WHEN octet_length(p_text) <= p_max_bytes THEN to_jsonb(p_text) ELSE to_jsonb(octet_length(p_text)) END
$f$;

CREATE FUNCTION job_time(p_ms double precision)
RETURNS timestamp with time zone LANGUAGE sql IMMUTABLE AS $f$ SELECT CASE WHEN p_ms BETWEEN 0 AND 9e15 THEN to_timestamp(p_ms / 1000) END $f$;

CREATE FUNCTION job_trim_events(INOUT h job_queues, p_max double precision)
RETURNS job_queues LANGUAGE plpgsql AS $f$
DECLARE
  v_list text := job_note_list(h.id, '', 'events');
  v_score float8;
  v_seq bigint;
  n record;
BEGIN
  FOR n IN SELECT score, seq, value::bigint AS events, octet_length(content) AS bytes FROM job_notes
    WHERE list = v_list AND score >= h.events_from ORDER BY score, seq
  LOOP
    EXIT WHEN h.event_count - n.events < p_max AND h.event_bytes <= 64 * 1024 * 1024;
    h.event_count := h.event_count - n.events;
    h.event_bytes := h.event_bytes - n.bytes;
    v_score := n.score;
    v_seq := n.seq;
  END LOOP;
  IF v_score IS NULL THEN RETURN; END IF;
  DELETE FROM job_notes WHERE list = v_list AND score >= h.events_from AND (score, seq) <= (v_score, v_seq);
  h.events_from := v_score;
END $f$;

CREATE FUNCTION job_use_queue_id(p_id bigint)
RETURNS void LANGUAGE plpgsql AS $f$
BEGIN
  INSERT INTO job_used_queue_ids VALUES (p_id) ON CONFLICT DO NOTHING;
  IF FOUND THEN RETURN; END IF;
  RAISE unique_violation USING MESSAGE = 'cannot create the queue, because the sequence job_queue_ids is behind its '
    'data; to repair it, start a process of mmmq 0.6 or later';
END $f$;

CREATE FUNCTION job_write_rows(INOUT h job_queues, p jsonb, p_blob bytea, p_version bigint)
RETURNS job_queues LANGUAGE plpgsql AS $f$
DECLARE
  v_list jsonb;
  v_tids tid[];
  v jsonb;
BEGIN
  -- Each row is found by a subquery of its own. A join could be planned as a scan of the queue while that is empty.
  IF p ? 'deletedJobs' THEN
    DELETE FROM job_rows WHERE ctid = ANY (ARRAY(
      SELECT (SELECT ctid FROM job_rows WHERE queue_id = h.id AND key = k)
      FROM jsonb_array_elements_text(p -> 'deletedJobs') k));
  END IF;
  IF p ? 'changedJobs' THEN
    SELECT jsonb_object_agg(j ->> 0, j), array_agg((SELECT ctid FROM job_rows WHERE queue_id = h.id AND key = j ->> 0))
    INTO v_list, v_tids FROM jsonb_array_elements(p -> 'changedJobs') j;
    UPDATE job_rows SET version = p_version, (state, score, seq, created_at, priority, delay, attempts_made,
      attempts_started, processed_on, ready_at, worker, is_worker_unnamed, lock_token, lock_ms, lock_until, group_key,
      has_parent, details, body, result, data, progress, failed_reason, stacktrace) = (
      SELECT (j ->> 2)::integer, (j ->> 3)::float8, (j ->> 4)::bigint, (j ->> 5)::float8, (j ->> 6)::float8,
        (j ->> 7)::float8, (j ->> 8)::float8, (j ->> 9)::float8, (j ->> 10)::float8, (j ->> 11)::float8, j ->> 12,
        (j ->> 13)::boolean, j ->> 14, (j ->> 15)::float8, (j ->> 16)::float8, j ->> 17, (j ->> 18)::boolean, j ->> 19,
        job_text(j -> 20, p_blob, body), job_text(j -> 21, p_blob, result), job_text(j -> 22, p_blob, data),
        job_text(j -> 23, p_blob, progress), job_text(j -> 24, p_blob, failed_reason),
        job_text(j -> 25, p_blob, stacktrace)
      FROM (SELECT v_list -> key OFFSET 0) changed (j))
    WHERE ctid = ANY (v_tids);
  END IF;
  IF p ? 'newJobs' THEN
    INSERT INTO job_rows (queue_id, version, key, exact_key, state, score, seq, created_at, priority, delay,
      attempts_made, attempts_started, processed_on, ready_at, worker, is_worker_unnamed, lock_token, lock_ms,
      lock_until, group_key, has_parent, details, body, result, data, progress, failed_reason, stacktrace)
    SELECT h.id, p_version, j ->> 0, j ->> 1, (j ->> 2)::integer, (j ->> 3)::float8, (j ->> 4)::bigint,
      (j ->> 5)::float8, (j ->> 6)::float8, (j ->> 7)::float8, (j ->> 8)::float8, (j ->> 9)::float8, (j ->> 10)::float8,
      (j ->> 11)::float8, j ->> 12, (j ->> 13)::boolean, j ->> 14, (j ->> 15)::float8, (j ->> 16)::float8, j ->> 17,
      (j ->> 18)::boolean, j ->> 19, job_text(j -> 20, p_blob, NULL), job_text(j -> 21, p_blob, NULL),
      job_text(j -> 22, p_blob, NULL), job_text(j -> 23, p_blob, NULL), job_text(j -> 24, p_blob, NULL),
      job_text(j -> 25, p_blob, NULL)
    FROM jsonb_array_elements(p -> 'newJobs') j;
  END IF;
  v_list := coalesce(p -> 'deletedNotes', '[]');
  FOR i IN 0 .. jsonb_array_length(v_list) - 1 LOOP
    v := v_list -> i;
    DELETE FROM job_notes WHERE queue_id = h.id AND owner = v ->> 0 AND name = v ->> 1 AND key = v ->> 2;
  END LOOP;
  IF p ? 'notes' THEN
    INSERT INTO job_notes (queue_id, version, owner, name, key, exact_key, score, seq, value, content)
    SELECT h.id, p_version, n ->> 0, n ->> 1, n ->> 2, n ->> 3, (n ->> 4)::float8, (n ->> 5)::bigint, n ->> 6,
      job_text(n -> 7, p_blob, NULL)
    FROM jsonb_array_elements(p -> 'notes') n
    ON CONFLICT (queue_id, owner, name, key) DO UPDATE
    SET version = p_version, score = excluded.score, seq = excluded.seq, value = excluded.value,
      content = excluded.content;
  END IF;
  -- Each is [state, change of its count, score, seq], with the first position that was written.
  v_list := coalesce(p -> 'states', '[]');
  FOR i IN 0 .. jsonb_array_length(v_list) - 1 LOOP
    v := v_list -> i;
    h.counts[(v ->> 0)::integer + 1] := h.counts[(v ->> 0)::integer + 1] + (v ->> 1)::bigint;
    IF v ->> 2 IS NOT NULL THEN h := job_lower(h, (v ->> 0)::integer, (v ->> 2)::float8, (v ->> 3)::bigint); END IF;
    IF v ->> 0 = '2' THEN h := job_find_next_due(h); END IF;
  END LOOP;
END $f$;

CREATE FUNCTION lease_end(p_expires_at timestamp with time zone, p_slot integer)
RETURNS timestamp with time zone LANGUAGE plpgsql AS $f$
DECLARE
  v_end timestamptz;
BEGIN
  IF isfinite(p_expires_at) OR p_slot IS NULL THEN RETURN p_expires_at; END IF;
  IF pg_is_in_recovery() OR has_sequence_privilege(to_regclass('lease_' || p_slot), 'SELECT') IS NOT TRUE THEN
    RETURN NULL;
  END IF;
  EXECUTE format('SELECT to_timestamp(nullif(last_value, 1) / 1000.0) FROM lease_%s', p_slot) INTO v_end;
  RETURN CASE WHEN v_end <= clock_timestamp() + interval '11 minutes' THEN v_end END;
END $f$;

CREATE FUNCTION load_checkpoint(p_topic integer, p_name text, p_epoch bigint)
RETURNS TABLE(o_offset bigint, o_state text) LANGUAGE plpgsql AS $f$
BEGIN
  IF p_epoch IS NULL THEN INSERT INTO claims (topic_id, name) VALUES (p_topic, p_name) ON CONFLICT DO NOTHING; END IF;
  UPDATE claims SET next_offset = (SELECT first_offset FROM heads WHERE topic_id = p_topic)
  WHERE topic_id = p_topic AND name = p_name AND next_offset IS NULL AND (p_epoch IS NULL OR epoch = p_epoch);
  RETURN QUERY SELECT next_offset, encode(state, 'hex') FROM claims
  WHERE topic_id = p_topic AND name = p_name AND (p_epoch IS NULL OR epoch = p_epoch);
END $f$;

CREATE FUNCTION offset_of(p_topic integer, p_low bigint, p_high bigint, p_position bigint)
RETURNS bigint LANGUAGE plpgsql STABLE AS $f$
DECLARE
  v_middle bigint;
BEGIN
  WHILE p_low < p_high LOOP
    v_middle := (p_low + p_high) / 2;
    IF (SELECT log_position FROM messages WHERE topic_id = p_topic AND log_offset = v_middle) >= p_position THEN
      p_high := v_middle;
    ELSE
      p_low := v_middle + 1;
    END IF;
  END LOOP;
  RETURN p_low;
END $f$;

CREATE FUNCTION put_control(p_key text, p_value text, p_if_version bigint)
RETURNS bigint LANGUAGE plpgsql AS $f$
DECLARE
  v_version bigint;
BEGIN
  SELECT control_version + 1 INTO v_version FROM cluster FOR UPDATE;
  IF p_if_version <> coalesce((SELECT version FROM control WHERE key = p_key AND value IS NOT NULL), 0) THEN
    RETURN NULL;
  END IF;
  UPDATE cluster SET control_version = v_version;
  INSERT INTO control VALUES (p_key, p_value, v_version)
  ON CONFLICT (key) DO UPDATE SET value = p_value, version = v_version;
  DELETE FROM control WHERE version = v_version - 10000 AND value IS NULL;
  RETURN v_version;
END $f$;

CREATE FUNCTION queues_head(p_offset bigint, p_position bigint, p_checksum integer)
RETURNS jsonb LANGUAGE plpgsql STABLE AS $f$
DECLARE
  v_head heads;
BEGIN
  -- A standby that is still catching up would look like a server that has lost commits.
  IF pg_is_in_recovery() THEN RAISE EXCEPTION 'the server is read-only, and the URL must lead to the primary'; END IF;
  IF (SELECT stage FROM job_store WHERE is_only) <> 'log' THEN
    RAISE EXCEPTION 'a newer version has converted these job queues to rows; upgrade mmmq';
  END IF;
  PERFORM setval('queue_last_read', clock_us() / 1000) FROM queue_last_read
  WHERE abs(clock_us() / 1000 - last_value) > 500;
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

CREATE FUNCTION read_entries(p_topic integer, p_from bigint, p_to bigint, p_max_bytes bigint)
RETURNS TABLE(o_offset bigint, o_checksum integer, o_payload text) LANGUAGE plpgsql STABLE AS $f$
DECLARE
  v_start bigint := (SELECT log_position FROM messages WHERE topic_id = p_topic AND log_offset = p_from);
BEGIN
  RETURN QUERY
  SELECT log_offset, checksum, encode(payload, 'hex') FROM messages
  WHERE topic_id = p_topic AND log_offset >= p_from AND log_offset < p_to AND v_start IS NOT NULL
    AND (log_offset - p_from = 0
      OR log_position - v_start - 8 * (log_offset - p_from) + octet_length(payload) <= p_max_bytes)
  ORDER BY log_offset;
END $f$;

CREATE FUNCTION read_queues(p_offset bigint, p_position bigint, p_checksum integer, p_from bigint, p_to bigint, p_max_bytes bigint)
RETURNS TABLE(o_offset bigint, o_checksum integer, o_payload text) LANGUAGE plpgsql STABLE AS $f$
DECLARE
  v_head jsonb := queues_head(p_offset, p_position, p_checksum);
BEGIN
  RETURN QUERY SELECT NULL::bigint, NULL::integer, v_head::text;
  IF p_from < (v_head -> 'next' -> 'offset')::bigint THEN
    RETURN QUERY SELECT * FROM read_entries((v_head -> 'topic')::integer, p_from, p_to, p_max_bytes);
  END IF;
END $f$;

CREATE FUNCTION release(p_session uuid, p_epochs bigint[])
RETURNS void LANGUAGE plpgsql AS $f$
BEGIN
  UPDATE cluster SET claims_version = claims_version + 1;
  UPDATE claims SET owner = NULL, epoch = NULL WHERE owner = p_session AND (epoch IN (SELECT unnest(p_epochs))) IS TRUE;
END $f$;

CREATE FUNCTION remove_nodes(p_name text)
RETURNS void LANGUAGE plpgsql AS $f$
BEGIN
  -- A node gives its name when it starts a session, so also after each failover.
  IF p_name IS NOT NULL THEN PERFORM replace_damaged_slots(); END IF;
  IF NOT EXISTS (SELECT FROM nodes WHERE (lease_end(expires_at, slot) > clock_timestamp()) IS NOT TRUE OR name = p_name)
  THEN RETURN; END IF;
  UPDATE cluster SET claims_version = claims_version + 1;
  UPDATE nodes SET expires_at = clock_timestamp() + lease_ms * interval '1ms' WHERE lease_end(expires_at, slot) IS NULL;
  DELETE FROM nodes WHERE lease_end(expires_at, slot) <= clock_timestamp() OR name = p_name;
END $f$;

CREATE FUNCTION renew_in_slot(p_session uuid, p_lease_ms integer)
RETURNS boolean LANGUAGE plpgsql AS $f$
DECLARE
  v_node nodes;
BEGIN
  IF has_sequence_privilege(to_regclass('lease_1'), 'UPDATE') IS NOT TRUE THEN
    RETURN renew_session(p_session, p_lease_ms);
  END IF;
  PERFORM remove_nodes(NULL);
  SELECT * INTO v_node FROM nodes WHERE session = p_session;
  IF NOT FOUND THEN RETURN false; END IF;
  IF v_node.slot IS NULL AND (SELECT count(slot) FROM nodes) < 32 THEN
    PERFORM FROM cluster FOR UPDATE SKIP LOCKED;
    IF FOUND THEN
      SELECT min(n) INTO v_node.slot FROM generate_series(1, 32) n
      WHERE NOT EXISTS (SELECT FROM nodes WHERE slot = n);
    END IF;
  END IF;
  IF v_node.slot IS NULL THEN RETURN renew_session(p_session, p_lease_ms); END IF;
  BEGIN
    -- With false, the session's currval and lastval stay as they are.
    PERFORM setval(
      'lease_' || v_node.slot, (1000 * extract(epoch FROM clock_timestamp()))::bigint + p_lease_ms, false);
  EXCEPTION WHEN OTHERS THEN
    -- A damaged or missing slot is no outage.
    RETURN renew_session(p_session, p_lease_ms);
  END;
  IF NOT isfinite(v_node.expires_at) THEN RETURN true; END IF;
  UPDATE nodes SET expires_at = 'infinity', slot = v_node.slot, lease_ms = p_lease_ms WHERE session = p_session;
  RETURN FOUND;
END $f$;

CREATE FUNCTION renew_session(p_session uuid, p_lease_ms integer)
RETURNS boolean LANGUAGE plpgsql AS $f$
BEGIN
  PERFORM remove_nodes(NULL);
  UPDATE nodes SET expires_at = clock_timestamp() + p_lease_ms * interval '1ms' WHERE session = p_session;
  RETURN FOUND;
END $f$;

CREATE FUNCTION replace_damaged_slots()
RETURNS void LANGUAGE plpgsql SET lock_timeout=100ms AS $f$
DECLARE
  v_is_intact boolean;
BEGIN
  FOR v_slot IN 1..32 LOOP
    CONTINUE WHEN to_regclass('lease_' || v_slot) IS NULL;
    EXECUTE format('SELECT EXISTS (SELECT FROM lease_%s)', v_slot) INTO v_is_intact;
    CONTINUE WHEN v_is_intact;
    EXECUTE format('DROP SEQUENCE lease_%s', v_slot);
    PERFORM create_slot(v_slot);
  END LOOP;
EXCEPTION WHEN OTHERS THEN
  -- Only their owner may replace them, and a node works without.
  RETURN;
END $f$;

CREATE FUNCTION start_session(p_session uuid, p_lease_ms integer, p_name text, p_host text, p_started_at_ms bigint)
RETURNS boolean LANGUAGE plpgsql AS $f$
BEGIN
  IF (SELECT is_importing FROM cluster FOR UPDATE) THEN
    RAISE EXCEPTION 'mmmq migrate has not finished filling this schema';
  END IF;
  PERFORM remove_nodes(p_name);
  INSERT INTO nodes
  VALUES (p_session, p_name, p_host, p_started_at_ms, clock_timestamp() + p_lease_ms * interval '1ms');
  RETURN true;
END $f$;

CREATE FUNCTION survey(p_session uuid, p_round bigint, p_memberships text)
RETURNS TABLE(o_name text, o_memberships text, o_topic integer, o_epoch bigint) LANGUAGE plpgsql AS $f$
DECLARE
  v_before text;
BEGIN
  PERFORM FROM cluster FOR UPDATE;
  SELECT memberships INTO v_before FROM nodes WHERE session = p_session AND round < p_round;
  IF NOT FOUND THEN RETURN; END IF;
  UPDATE nodes SET round = p_round, memberships = p_memberships WHERE session = p_session;
  IF v_before <> p_memberships THEN UPDATE cluster SET claims_version = claims_version + 1; END IF;
  RETURN QUERY SELECT name, memberships, NULL::integer, NULL::bigint FROM nodes;
  RETURN QUERY SELECT name COLLATE "default", NULL, topic_id, epoch FROM claims WHERE owner = p_session;
END $f$;

CREATE FUNCTION trim_log(p_topic integer, p_offset bigint, p_max_count integer, p_max_bytes bigint, OUT o_first_offset bigint, OUT o_first_position bigint, OUT o_bytes bigint)
RETURNS record LANGUAGE plpgsql AS $f$
DECLARE
  v_head heads;
BEGIN
  PERFORM FROM topics WHERE id = p_topic FOR NO KEY UPDATE;
  SELECT * INTO STRICT v_head FROM heads WHERE topic_id = p_topic;
  o_first_offset := offset_of(p_topic, v_head.first_offset,
    least(p_offset, v_head.next_offset, v_head.first_offset + p_max_count), v_head.first_position + p_max_bytes);
  o_first_position := coalesce(
    (SELECT log_position FROM messages WHERE topic_id = p_topic AND log_offset >= o_first_offset
      ORDER BY log_offset LIMIT 1),
    v_head.next_position);
  o_bytes := o_first_position - v_head.first_position;
  DELETE FROM messages WHERE topic_id = p_topic AND log_offset >= v_head.first_offset AND log_offset < o_first_offset;
  UPDATE heads
  SET first_offset = o_first_offset, first_position = o_first_position, changed_by = pg_current_xact_id()
  WHERE topic_id = p_topic;
END $f$;

CREATE FUNCTION trim_queues(p_offset bigint, p_position bigint, p_checksum integer, p_to bigint, p_max_count integer, p_max_bytes bigint)
RETURNS TABLE(o_first_offset bigint, o_first_position bigint, o_bytes bigint) LANGUAGE plpgsql AS $f$
DECLARE
  v_head jsonb := queues_head(p_offset, p_position, p_checksum);
BEGIN
  IF (v_head -> 'isContinued')::boolean THEN
    RETURN QUERY SELECT * FROM trim_log((v_head -> 'topic')::integer, p_to, p_max_count, p_max_bytes);
  END IF;
END $f$;

INSERT INTO broker_version VALUES (1), (-2), (-3), (-4), (-5), (-6), (-7), (-8), (-9), (-10);

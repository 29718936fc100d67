/**
 * The nodes, their claims and the checkpoints. A released migration never changes.
 *
 * A claim is free unless its owner is a row of `nodes`. A role is a claim with the name `@<role>` and the topic 0.
 * Every function that changes several claims first locks `cluster`, so they cannot deadlock.
 */
export const CLAIMS: string = `
CREATE TABLE nodes (
  session uuid PRIMARY KEY,
  name text NOT NULL,
  host text NOT NULL,
  started_at_ms bigint NOT NULL,
  expires_at timestamptz NOT NULL,
  round bigint NOT NULL DEFAULT 0,
  memberships text NOT NULL DEFAULT '{}'
) WITH (vacuum_truncate = false);

CREATE SEQUENCE epochs;

CREATE TABLE claims (
  topic_id integer NOT NULL,
  name text COLLATE "C" NOT NULL,
  owner uuid,
  epoch bigint,
  revision bigint NOT NULL DEFAULT 0,
  next_offset bigint,
  state bytea,
  PRIMARY KEY (topic_id, name)
) WITH (fillfactor = 70, vacuum_truncate = false);
CREATE INDEX claims_owner ON claims (owner);

-- Removes the nodes whose lease has expired, and those with the name.
CREATE FUNCTION remove_nodes(p_name text) RETURNS void LANGUAGE plpgsql AS $f$
BEGIN
  IF NOT EXISTS (SELECT FROM nodes WHERE expires_at <= clock_timestamp() OR name = p_name) THEN RETURN; END IF;
  UPDATE cluster SET claims_version = claims_version + 1;
  DELETE FROM nodes WHERE expires_at <= clock_timestamp() OR name = p_name;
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

CREATE FUNCTION renew_session(p_session uuid, p_lease_ms integer) RETURNS boolean LANGUAGE plpgsql AS $f$
BEGIN
  PERFORM remove_nodes(NULL);
  UPDATE nodes SET expires_at = clock_timestamp() + p_lease_ms * interval '1ms' WHERE session = p_session;
  RETURN FOUND;
END $f$;

-- Stores what a node has joined, and returns what all have joined and the node's claims. The new round voids the
-- node's earlier calls, which may still arrive after a timeout.
CREATE FUNCTION survey(p_session uuid, p_round bigint, p_memberships text)
RETURNS TABLE (o_name text, o_memberships text, o_topic integer, o_epoch bigint) LANGUAGE plpgsql AS $f$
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

CREATE FUNCTION acquire(p_session uuid, p_round bigint, p_name text, p_topics integer[])
RETURNS TABLE (o_topic integer, o_epoch bigint) LANGUAGE plpgsql AS $f$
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

CREATE FUNCTION release(p_session uuid, p_epochs bigint[]) RETURNS void LANGUAGE plpgsql AS $f$
BEGIN
  UPDATE cluster SET claims_version = claims_version + 1;
  UPDATE claims SET owner = NULL, epoch = NULL WHERE owner = p_session AND (epoch IN (SELECT unnest(p_epochs))) IS TRUE;
END $f$;

-- Stores a missing checkpoint. Returns no row if an epoch is given and its claim has ended.
CREATE FUNCTION load_checkpoint(p_topic integer, p_name text, p_epoch bigint)
RETURNS TABLE (o_offset bigint, o_state text) LANGUAGE plpgsql AS $f$
BEGIN
  IF p_epoch IS NULL THEN INSERT INTO claims (topic_id, name) VALUES (p_topic, p_name) ON CONFLICT DO NOTHING; END IF;
  UPDATE claims SET next_offset = (SELECT first_offset FROM heads WHERE topic_id = p_topic)
  WHERE topic_id = p_topic AND name = p_name AND next_offset IS NULL AND (p_epoch IS NULL OR epoch = p_epoch);
  RETURN QUERY SELECT next_offset, encode(state, 'hex') FROM claims
  WHERE topic_id = p_topic AND name = p_name AND (p_epoch IS NULL OR epoch = p_epoch);
END $f$;

-- The epoch and the lease fence other nodes. The revision voids an earlier commit that arrives after a timeout.
CREATE FUNCTION commit_checkpoint(
  p_topic integer, p_name text, p_epoch bigint, p_revision bigint, p_offset bigint, p_state bytea
) RETURNS boolean LANGUAGE plpgsql AS $f$
BEGIN
  UPDATE claims SET next_offset = p_offset, state = p_state, revision = p_revision
  WHERE topic_id = p_topic AND name = p_name AND epoch = p_epoch AND revision < p_revision
    AND (SELECT expires_at FROM nodes WHERE session = owner) > clock_timestamp();
  RETURN FOUND;
END $f$;

CREATE FUNCTION forget(p_name text, p_topic text) RETURNS void LANGUAGE plpgsql AS $f$
DECLARE
  v_low integer := CASE WHEN p_topic IS NULL THEN 1 ELSE (SELECT id FROM topics WHERE name = p_topic) END;
  v_high integer := CASE WHEN p_topic IS NULL THEN 2147483647 ELSE v_low END;
BEGIN
  PERFORM FROM cluster FOR UPDATE;
  DELETE FROM claims WHERE topic_id BETWEEN v_low AND v_high AND name = p_name
    AND NOT EXISTS (SELECT FROM nodes WHERE session = owner);
  UPDATE claims SET next_offset = NULL, state = NULL WHERE topic_id BETWEEN v_low AND v_high AND name = p_name;
END $f$;
`;

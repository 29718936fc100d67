export const LEASE_SLOTS_VERSION = -9;

/** Further nodes renew their rows. */
const SLOTS = 32;

/**
 * Lets a node renew its lease without a write. It keeps the end of the lease in a slot, which is an unlogged sequence.
 * Setting one needs no transaction id, no WAL and no state in the session, so it also works through a pooler.
 *
 * A slot counts only while the row's `expires_at` is infinite. An older node thus lists such a node as live, and
 * removes it in time, because it calls `remove_nodes`. Every role that does so must be able to read the slots.
 */
export const LEASE_SLOTS: string = `
ALTER TABLE nodes ADD slot integer, ADD lease_ms integer;

CREATE FUNCTION create_slot(p_slot integer) RETURNS void LANGUAGE plpgsql AS $f$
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

-- Earlier servers have no unlogged sequences.
SELECT create_slot(n) FROM generate_series(1, ${SLOTS}) n
WHERE current_setting('server_version_num')::integer >= 150000;

-- Some servers, such as 17.6, leave an unlogged sequence without its row if a standby is promoted soon after the
-- sequence was created. It then cannot be set, and pg_dump fails for the whole database.
CREATE FUNCTION replace_damaged_slots() RETURNS void LANGUAGE plpgsql SET lock_timeout = '100ms' AS $f$
DECLARE
  v_is_intact boolean;
BEGIN
  FOR v_slot IN 1..${SLOTS} LOOP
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

-- Null if the end is unknown: a crash has reset the slot, this is a standby, or the clock was ahead at the renewal.
CREATE FUNCTION lease_end(p_expires_at timestamptz, p_slot integer) RETURNS timestamptz LANGUAGE plpgsql AS $f$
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

-- Removes the nodes whose lease has expired, and those with the name. A lease with an unknown end starts again.
CREATE OR REPLACE FUNCTION remove_nodes(p_name text) RETURNS void LANGUAGE plpgsql AS $f$
BEGIN
  -- A node gives its name when it starts a session, so also after each failover.
  IF p_name IS NOT NULL THEN PERFORM replace_damaged_slots(); END IF;
  IF NOT EXISTS (SELECT FROM nodes WHERE (lease_end(expires_at, slot) > clock_timestamp()) IS NOT TRUE OR name = p_name)
  THEN RETURN; END IF;
  UPDATE cluster SET claims_version = claims_version + 1;
  UPDATE nodes SET expires_at = clock_timestamp() + lease_ms * interval '1ms' WHERE lease_end(expires_at, slot) IS NULL;
  DELETE FROM nodes WHERE lease_end(expires_at, slot) <= clock_timestamp() OR name = p_name;
END $f$;

-- Like renew_session, which it calls if the node can have no slot. Only the first of consecutive calls writes.
CREATE FUNCTION renew_in_slot(p_session uuid, p_lease_ms integer) RETURNS boolean LANGUAGE plpgsql AS $f$
DECLARE
  v_node nodes;
BEGIN
  IF has_sequence_privilege(to_regclass('lease_1'), 'UPDATE') IS NOT TRUE THEN
    RETURN renew_session(p_session, p_lease_ms);
  END IF;
  PERFORM remove_nodes(NULL);
  SELECT * INTO v_node FROM nodes WHERE session = p_session;
  IF NOT FOUND THEN RETURN false; END IF;
  IF v_node.slot IS NULL AND (SELECT count(slot) FROM nodes) < ${SLOTS} THEN
    PERFORM FROM cluster FOR UPDATE SKIP LOCKED;
    IF FOUND THEN
      SELECT min(n) INTO v_node.slot FROM generate_series(1, ${SLOTS}) n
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
GRANT EXECUTE ON FUNCTION lease_end, renew_in_slot, replace_damaged_slots TO PUBLIC;
`;

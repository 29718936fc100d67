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

DO $slots$
DECLARE
  v_role regrole;
BEGIN
  -- Earlier servers have no unlogged sequences.
  IF current_setting('server_version_num')::integer < 150000 THEN RETURN; END IF;
  FOR v_slot IN 1..${SLOTS} LOOP
    EXECUTE format('CREATE UNLOGGED SEQUENCE lease_%s', v_slot);
    EXECUTE format('GRANT SELECT ON SEQUENCE lease_%s TO PUBLIC', v_slot);
    FOR v_role IN SELECT grantee FROM pg_class, aclexplode(coalesce(relacl, acldefault('r', relowner)))
      WHERE oid = 'nodes'::regclass AND privilege_type = 'UPDATE' AND grantee <> 0
    LOOP
      EXECUTE format('GRANT UPDATE ON SEQUENCE lease_%s TO %s', v_slot, v_role);
    END LOOP;
  END LOOP;
END $slots$;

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
  -- With false, the session's currval and lastval stay as they are.
  PERFORM setval('lease_' || v_node.slot, (1000 * extract(epoch FROM clock_timestamp()))::bigint + p_lease_ms, false);
  IF NOT isfinite(v_node.expires_at) THEN RETURN true; END IF;
  UPDATE nodes SET expires_at = 'infinity', slot = v_node.slot, lease_ms = p_lease_ms WHERE session = p_session;
  RETURN FOUND;
END $f$;
GRANT EXECUTE ON FUNCTION lease_end, renew_in_slot TO PUBLIC;
`;

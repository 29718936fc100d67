import { CLAIM, TAKER } from './0004-names.js';

/** The table of a queue's note while a drain takes steps. See `queues/postgres/drains.ts`. */
export const DRAIN = 'drain';
/** A node of 0.3.0 cannot continue a drain, so its claim gives one up that has had no step for this long. */
const GIVEN_UP_MS = 600_000;
/** The position in a claim that a node of 0.3.0 leaves empty. */
const CONTINUES_DRAINS = CLAIM.takers + 1;
const TRIM_LOG = { owner: 2, keepCount: 3 } as const;

const DRAIN_NOTE = `queue_id = h.id AND owner = '' AND name = '${DRAIN}'`;
/** `job_read_settings` then sets `is_paused`, so a running queue never looks for the note. */
export const IS_DRAINING: string = `EXISTS (SELECT FROM job_notes WHERE ${DRAIN_NOTE})`;

/** Passages of `job_apply`, and what precedes each from now on. */
export const BEFORE_IN_APPLY: readonly (readonly [passage: string, added: string])[] = [
  // A job can have more notes than a node's heap holds. A new job with its id gets its notes afterwards.
  [
    '    h := job_write_rows(h, p, p_blob, p_version);',
    `    v_list := coalesce(p -> 'erasedJobs', '[]');
    FOR i IN 0 .. jsonb_array_length(v_list) - 1 LOOP
      DELETE FROM job_notes WHERE queue_id = h.id AND owner = v_list ->> i;
    END LOOP;
`,
  ],
  // A promotion would give a drained job a new position, so that stops too.
  [
    '        WHILE v_at < jsonb_array_length(v_takers) LOOP',
    `        IF h.is_paused THEN
          DELETE FROM job_notes WHERE ${DRAIN_NOTE} AND score < p_now - ${GIVEN_UP_MS}\
 AND v -> ${CONTINUES_DRAINS} IS NULL;
          IF FOUND THEN
            h := job_read_settings(h);
            o_has_changed := true;
          ELSIF ${IS_DRAINING} THEN
            v_is_empty := false;
            v_claims := v_claims || ARRAY(SELECT format('"%s":{"value":{"isDraining":true}}', t -> ${TAKER.action})
              FROM jsonb_array_elements(v_takers) t);
            CONTINUE;
          END IF;
        END IF;
`,
  ],
  [
    "    WHEN 'trim' THEN",
    `    WHEN 'trim-log' THEN
      DELETE FROM job_notes WHERE ctid = ANY (ARRAY(
        SELECT ctid FROM job_notes WHERE list = job_note_list(h.id, v ->> ${TRIM_LOG.owner}, 'log')
        ORDER BY score DESC, seq DESC OFFSET (v ->> ${TRIM_LOG.keepCount})::bigint));
      o_has_changed := true;
`,
  ],
];

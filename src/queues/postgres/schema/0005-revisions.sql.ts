import { BEFORE_IN_APPLY } from './0005-removals.sql.js';
import { revised } from './0005-revised.js';

/** Long functions in which only a few lines change. */
export const JOB_REVISIONS: string = [
  revised('job_step', [
    [
      "  v_list := v_plan -> 'afterIntake';",
      `  IF job_has_linked_intake(v_heads, v_plan -> 'links') THEN RETURN job_response('intake', v_heads); END IF;
  v_list := v_plan -> 'afterIntake';`,
    ],
  ]),
  revised('job_apply', [
    [
      'SELECT (SELECT xid FROM job_intake WHERE queue_key = h.key AND xid >= h.intake_from ORDER BY xid LIMIT 1)',
      'SELECT job_first_intake(h) OFFSET 0',
    ],
    ...BEFORE_IN_APPLY.map(([passage, added]) => [passage, added + passage] as const),
  ]),
].join('');

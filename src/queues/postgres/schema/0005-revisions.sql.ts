import { JOB_STEP } from './0004-job-step.sql.js';
import { BEFORE_IN_APPLY } from './0005-removals.sql.js';

const FUNCTION_END = 'END $f$;';

/** A function of migration 0004 with some passages replaced. `test/postgres/schema.sql` shows the result. */
function revised(name: string, edits: readonly (readonly [before: string, after: string])[]): string {
  const start = JOB_STEP.indexOf(`FUNCTION ${name}(`);
  let sql = JOB_STEP.slice(start, JOB_STEP.indexOf(FUNCTION_END, start) + FUNCTION_END.length);
  for (const [before, after] of edits) {
    if (!sql.includes(before)) throw new Error(`${name} lacks the passage ${before}`);
    sql = sql.replace(before, () => after);
  }
  return `\nCREATE OR REPLACE ${sql}\n`;
}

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

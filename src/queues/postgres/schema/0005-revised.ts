import { JOB_READS } from './0004-job-reads.sql.js';
import { JOB_RULES } from './0004-job-rules.sql.js';
import { JOB_STEP } from './0004-job-step.sql.js';

const RELEASED = JOB_READS + JOB_RULES + JOB_STEP;
const FUNCTION_END = 'END $f$;';

/** A function of migration 0004 with some passages replaced. `test/postgres/schema.sql` shows the result. */
export function revised(name: string, edits: readonly (readonly [before: string, after: string])[]): string {
  const start = RELEASED.indexOf(`FUNCTION ${name}(`);
  let sql = RELEASED.slice(start, RELEASED.indexOf(FUNCTION_END, start) + FUNCTION_END.length);
  for (const [before, after] of edits) {
    if (!sql.includes(before)) throw new Error(`${name} lacks the passage ${before}`);
    sql = sql.replace(before, () => after);
  }
  return `\nCREATE OR REPLACE ${sql}\n`;
}

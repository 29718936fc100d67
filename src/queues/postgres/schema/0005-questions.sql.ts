import { ARGUMENT } from './0004-names.js';
import { revised } from './0005-revised.js';

/** A larger flow takes a further hint for each part that this one has not reached. */
const MAX_DESCENDANTS = 100_000;
/** The count is only a guess, so a parent with more children need not be read further. */
const MAX_PENDING_COUNT = 4_096;

/**
 * The rules find one level of a flow in each run, so a deep flow would take a round trip for each. These hints name
 * all levels, and the rules then ask for their rows together. No result depends on a hint, so it may be incomplete:
 * it ends at an id that is stored as a hash. `UNION` ends a cycle, which adding a job again can make.
 */
export const JOB_QUESTIONS: string = [
  // The key of a parent's note is `queue:id`, and its value is the child's queue.
  `
-- The descendants that have children themselves, each as [queue, id]. p_tables has the states of children to follow.
CREATE FUNCTION job_descendants(h job_queues, p_key text, p_tables jsonb) RETURNS jsonb LANGUAGE plpgsql STABLE AS $f$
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
    FROM (SELECT * FROM tree LIMIT ${MAX_DESCENDANTS}) reached WHERE parent_key IS NOT NULL);
END $f$;

-- A job and its ancestors in the same queue, from the job up, each as [id, the number of its pending children].
CREATE FUNCTION job_ancestors(h job_queues, p_key text) RETURNS jsonb LANGUAGE plpgsql STABLE AS $f$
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
      LIMIT ${MAX_PENDING_COUNT}) found)))
    FROM chain);
END $f$;
`,
  // The two new kinds of questions. `v_owner` is the job's key.
  revised('job_differences', [
    [
      '    END CASE;',
      `    WHEN 'descendants' THEN
      v_answer := job_descendants(h, v_owner, q -> ${ARGUMENT.table});
    WHEN 'ancestors' THEN
      v_answer := job_ancestors(h, v_owner);
    END CASE;`,
    ],
  ]),
].join('');

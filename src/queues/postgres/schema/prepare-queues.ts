import { serverErrorOf, SqlState } from '../../../common/postgres/index.js';
import { QUEUES_LOG } from '../../../core/index.js';
import {
  BESIDE_JOBS,
  type Database,
  deniedError,
  type EngineLogger,
  grantsOf,
  migrate,
  prepareSchema,
  unfinishedMigration,
  unusable,
} from '../../../engines/postgres/queues/index.js';
import { assertHasQueues } from './existing-queues.js';
import { COPY_GRANTS } from './grants.sql.js';
import { JOB_MIGRATIONS, type JobMigration, requiredOf } from './migrations.js';

const OWNER = "SELECT relowner::regrole FROM pg_class WHERE oid = 'broker_version'::regclass";
const READY_LOG = `FROM topics, cluster WHERE name = $1 AND (NOT is_importing OR import_id LIKE '%${BESIDE_JOBS}')`;

/**
 * Like {@link prepareSchema}, and applies each migration of job queues that the schema lacks. They commit together.
 * A current schema needs no right to create anything.
 * @returns whether the optional migrations may be used
 * @throws {MmmqError} with the remedy
 */
export async function prepareQueues(
  database: Database,
  logger: EngineLogger,
  migrations: readonly JobMigration[] = JOB_MIGRATIONS,
): Promise<boolean> {
  const { schema, isGuest } = database.options;
  if (isGuest === true) {
    await assertHasQueues(database, requiredOf(migrations));
    return false;
  }
  const user = await prepareSchema(database, logger, true);
  let isCurrent = false;
  let hasAll;
  try {
    const applied = (await database.query('SELECT version FROM broker_version')).map(([version]) => Number(version));
    const missing = migrations.filter(({ version }) => !applied.includes(version));
    hasAll = missing.length === 0 || (await applyMissing(database, logger, missing));
    isCurrent = true;
    await database.query('SELECT FROM job_store, job_queues, job_rows, job_notes, queue_last_read LIMIT 0');
    // A tool that empties all tables but those of migrations also deletes the one row of `job_store`. Restore it.
    if ((await database.query('SELECT 1 FROM job_store')).length === 0) await migrate(database, requiredOf(migrations));
  } catch (error) {
    if (serverErrorOf(error).sqlState !== SqlState.NO_PERMISSION) throw error;
    if (isCurrent) throw deniedError(database, user, grantsOf(schema, user));
    const [row] = await database.query(OWNER);
    throw unusable(
      database,
      `needs a migration of the job queues in schema ${schema}, which ${user} may not apply; nothing was changed, ` +
        `and running processes go on; with this version of mmmq, open a queue once as the schema's owner, ` +
        `which is the role ${row?.[0]}`,
    );
  }
  await createQueuesLog(database);
  return hasAll;
}

/** The log `@queues` shows a broker that the schema has job queues, and `mmmq migrate` then leaves them alone. */
async function createQueuesLog(database: Database): Promise<void> {
  if ((await database.query(`SELECT 1 ${READY_LOG}`, [QUEUES_LOG])).length > 0) return;
  const [row] = await database.query(
    `SELECT is_importing, CASE WHEN NOT is_importing THEN create_topic($1) END
    FROM (SELECT is_importing FROM cluster FOR UPDATE) locked`,
    [QUEUES_LOG],
  );
  if (row?.[0] === 't') throw unfinishedMigration(database);
}

/** A role that may not apply the optional migrations goes on without them. @returns whether all were applied */
async function applyMissing(
  database: Database,
  logger: EngineLogger,
  missing: readonly JobMigration[],
): Promise<boolean> {
  try {
    await migrate(database, missing, COPY_GRANTS);
    return true;
  } catch (error) {
    if (serverErrorOf(error).sqlState !== SqlState.NO_PERMISSION) throw error;
    const required = requiredOf(missing);
    // If only their rows in `broker_version` are gone, any role can record them again.
    if (required.length > 0) await migrate(database, required, COPY_GRANTS);
    logger.warn(
      `schema ${database.options.schema} lacks an optional migration of the job queues, so each job costs the ` +
        "database more CPU time; to apply it, open a queue once as the schema's owner",
    );
    return false;
  }
}

import { serverErrorOf } from './sql-state.js';
import { CommitFailedError } from './postgres.database.js';

/** SQLSTATE classes of transient failures: connection, resources, operator intervention, transaction rollback. */
const OUTAGE_CLASSES: ReadonlySet<string> = new Set(['08', '53', '57', '40']);
/** A lock timeout, and a write to a primary that a failover has demoted. */
const OUTAGE_STATES: ReadonlySet<string> = new Set(['55P03', '25006']);
/** OS and DNS error codes, which the driver passes through. */
const SYSTEM_CODE = /^E(AI_)?[A-Z]{2,}$/;
/** The driver's own errors have no code. */
const DRIVER_MESSAGES = [
  'Connection terminated',
  'timeout exceeded when trying to connect',
  'timeout expired',
  'Query read timeout',
  'Client has encountered a connection error',
];

/** Whether the database was unavailable or timed out, so the same request may succeed later. */
export function isDatabaseOutage(error: unknown): boolean {
  if (typeof error !== 'object' || error === null) return false;
  if (error instanceof CommitFailedError) return true;
  const { sqlState } = serverErrorOf(error);
  if (sqlState !== undefined && (OUTAGE_CLASSES.has(sqlState.slice(0, 2)) || OUTAGE_STATES.has(sqlState))) return true;
  const { code, message } = error as { readonly code?: unknown; readonly message?: unknown };
  if (typeof code === 'string') return SYSTEM_CODE.test(code);
  return typeof message === 'string' && DRIVER_MESSAGES.some((prefix) => message.startsWith(prefix));
}

import { execFileSync } from 'node:child_process';
import { CuttableProxy } from '../../cluster/cuttable-proxy.js';
import type { LocalPostgres } from '../../postgres/local-postgres.js';
import { sql, untilTrue } from '../../support/postgres-engine.js';
import { withPort } from './postgres-nodes.js';

/* Faults for a server that the test has started itself. */

const WRITE = 'CREATE TABLE probe (); DROP TABLE probe';
const WAITING_FOR_STANDBY = "FROM pg_stat_activity WHERE wait_event = 'SyncRep'";

async function walWriterOf(url: string): Promise<number | undefined> {
  const rows = await sql(url, "SELECT pid FROM pg_stat_activity WHERE backend_type = 'walwriter'");
  return rows[0]?.[0] as number | undefined;
}

function isStopped(pid: number): boolean {
  return execFileSync('ps', ['-o', 'stat=', '-p', `${pid}`], { encoding: 'utf8' }).includes('T');
}

/**
 * Freezes it only while it sleeps. If it holds a lock, every commit would wait. If it waits for one, it would take the
 * next wake-up, and the commits that wait behind it would never get theirs.
 * @returns its process id
 */
export async function freezeWalWriter(url: string): Promise<number> {
  let pid: number | undefined;
  await untilTrue(async () => (pid = await walWriterOf(url)) !== undefined);
  const writer = pid as number;
  await untilTrue(async () => {
    process.kill(writer, 'SIGSTOP');
    await untilTrue(() => isStopped(writer));
    const isAsleep = (await sql(url, "SELECT FROM pg_stat_activity WHERE wait_event = 'WalWriterMain'")).length > 0;
    if (!isAsleep) process.kill(writer, 'SIGCONT');
    return isAsleep;
  });
  // Earlier commits must survive a crash. The server's default may not flush.
  await sql(url, `SET LOCAL synchronous_commit = local; ${WRITE}`);
  return writer;
}

export async function configure(url: string, name: string, value: string): Promise<void> {
  await sql(url, `ALTER SYSTEM SET ${name} = '${value}'`);
  await sql(url, 'SELECT pg_reload_conf()');
}

/**
 * Freezes the WAL writer, so an asynchronous commit stays in memory until a synchronous one follows.
 * @returns a function that kills it. The server then recovers from its WAL, but keeps its start time.
 */
export async function stopFlushing(url: string): Promise<() => Promise<void>> {
  const pid = await freezeWalWriter(url);
  return async () => {
    process.kill(pid, 'SIGKILL');
    await untilTrue(async () => ((await walWriterOf(url).catch(() => undefined)) ?? pid) !== pid);
  };
}

/**
 * Adds a synchronous standby, and then cuts it off.
 * @param whileReplicating runs before that
 * @returns a function that aborts the primary and promotes the standby
 */
export async function stopReplicating(
  server: LocalPostgres,
  whileReplicating: () => Promise<unknown>,
): Promise<() => Promise<void>> {
  const { url } = server;
  const proxy = await CuttableProxy.start(Number(new URL(url).port));
  const failOver = await server.addStandby(withPort(url, proxy.port));
  await configure(url, 'synchronous_standby_names', '*');
  await untilTrue(async () => (await sql(url, "SELECT FROM pg_stat_replication WHERE sync_state = 'sync'")).length > 0);
  await whileReplicating().finally(() => proxy.stop());
  await untilCommitsWait(url);
  return () => failOver('SIGQUIT');
}

/** The server applies `synchronous_standby_names` a little later. */
export function untilCommitsWait(url: string): Promise<void> {
  return untilTrue(() => cancellingWaits(url, sql(url, WRITE)));
}

/** Cancels every wait for a standby until the work has ended. @returns whether there was one */
export async function cancellingWaits(url: string, work: Promise<unknown>): Promise<boolean> {
  let isOver = false;
  let hasCancelled = false;
  void Promise.allSettled([work]).then(() => (isOver = true));
  await untilTrue(async () => {
    if ((await sql(url, `SELECT pg_cancel_backend(pid) ${WAITING_FOR_STANDBY}`)).length > 0) hasCancelled = true;
    return isOver;
  });
  return hasCancelled;
}

/* Kills an application that has jobs of every kind, and saves its data and what the release then makes of it. */
import assert from 'node:assert/strict';
import { fork } from 'node:child_process';
import { once } from 'node:events';
import { readdirSync, readFileSync, statSync } from 'node:fs';
import { join } from 'node:path';
import { gunzipSync } from 'node:zlib';
import { finishJobs, readEvents, readJobs, withQueues } from '../job-checks.mjs';
import { checkNewerJobs, checkTransactions, readDeferred } from '../newer-job-checks.mjs';
import { addIntake } from './newer-jobs.mjs';
import {
  CENTURY_MS,
  FIXED_MACHINE,
  jobApi,
  output,
  release,
  work,
  writeDirectory,
  writeDump,
  writeJson,
} from './release.mjs';

const api = await jobApi();

/** @param save stores the data, before the release opens it again */
async function killedJobs(broker, options, save) {
  const words = [release, output, JSON.stringify({ broker, connection: options })];
  const env = { ...process.env, TMPDIR: work };
  const child = fork(join(import.meta.dirname, 'jobs.program.mjs'), words, { execArgv: FIXED_MACHINE, env });
  const exited = once(child, 'exit');
  const [shown] = await Promise.race([once(child, 'message'), exited]);
  assert(child.kill('SIGKILL'), 'the application has failed');
  await exited;
  await save();

  const connection = api.mmmqConnection(options);
  return {
    ...shown,
    queues: await readJobs(api, connection),
    events: await readEvents(api, connection),
    end: await finishJobs(api, connection),
    newer: await checkNewerJobs(api, connection),
  };
}

export async function writeFileJobs() {
  assert(process.getBuiltinModule('node:sqlite'), 'the index needs node:sqlite');
  const dir = join(work, 'jobs');
  const state = await killedJobs({ storage: { rootDir: dir } }, { dir }, () => {
    assert(readdirSync(join(dir, '@queues')).join().includes('.first'), 'the log was not compacted');
    assert(statSync(join(dir, '.mmmq.jobs/index.db-wal')).size > 0, 'the index has no write-ahead log');
    writeDirectory('file-jobs', dir);
  });
  writeJson('file-jobs.json', state);
}

export async function writePostgresJobs(url, client) {
  const options = { postgres: { url } };
  const state = await killedJobs({ engine: 'postgres', ...options }, options, async () => {
    await client.query('BEGIN');
    await withQueues(api, api.mmmqConnection(options), (open) => addIntake(open, client));
    await client.query('COMMIT');
    await assertIntake(client);
    writeDump('postgres-jobs.sql.gz', url);
  });
  writeJson('postgres-jobs.json', {
    ...state,
    transactions: await checkTransactions(api, api.mmmqConnection(options)),
  });
}

async function assertIntake(client) {
  assert((await client.query('SELECT FROM mmmq_broker.job_intake')).rowCount > 0, 'no call is pending');
}

/** @returns a connection to the jobs that 980e7da0 has left in a log */
async function loadLog(url, client) {
  const dump = readFileSync(join(import.meta.dirname, '../fixtures/980e7da0/postgres-jobs.sql.gz'));
  await client.query(gunzipSync(dump).toString());
  return api.mmmqConnection({ postgres: { url } });
}

export async function writePostgresConverted(url, client) {
  await withQueues(api, await loadLog(url, client), (open) => open.queue('mail').count());
  writeDump('postgres-converted.sql.gz', url);
}

/** The release has added its tables, and defers its calls, because an older node is registered. */
export async function writePostgresRollout(url, client) {
  const connection = await loadLog(url, client);
  await client.query(`UPDATE mmmq_broker.queue_nodes SET expires_at = now() + interval '14 seconds'`);
  await withQueues(api, connection, async (open) => {
    const queue = open.queue('deferred');
    await queue.add('during the rollout', { text: 'é 🚚' });
    await queue.upsertJobScheduler('rare', { every: CENTURY_MS, startDate: Date.now() + CENTURY_MS });
    await queue.setGlobalConcurrency(3);
    await api.setGroupLimits(queue, { concurrency: 1 });
    await api.setGroupLimits(queue, { concurrency: 2 }, 'wide');
  });
  await client.query('DELETE FROM mmmq_broker.queue_nodes');
  await assertIntake(client);
  writeDump('postgres-rollout.sql.gz', url);
  writeJson('postgres-rollout.json', await readDeferred(api, connection));
}

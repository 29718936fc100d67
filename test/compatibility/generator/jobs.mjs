/* Kills an application that has jobs of every kind, and saves its data and what the release then makes of it. */
import assert from 'node:assert/strict';
import { fork } from 'node:child_process';
import { once } from 'node:events';
import { readdirSync } from 'node:fs';
import { join } from 'node:path';
import { finishJobs, readEvents, readJobs } from '../job-checks.mjs';
import { FIXED_MACHINE, jobApi, output, release, work, writeDirectory, writeDump, writeJson } from './release.mjs';

/** @param save stores the data, before the release opens it again */
async function writeJobs(name, broker, connection, save) {
  const words = [release, output, JSON.stringify({ broker, connection })];
  const env = { ...process.env, TMPDIR: work };
  const child = fork(join(import.meta.dirname, 'jobs.program.mjs'), words, { execArgv: FIXED_MACHINE, env });
  const exited = once(child, 'exit');
  const [shown] = await Promise.race([once(child, 'message'), exited]);
  assert(child.kill('SIGKILL'), 'the application has failed');
  await exited;
  await save();

  const api = await jobApi();
  const queues = await readJobs(api, api.mmmqConnection(connection));
  const events = await readEvents(api, api.mmmqConnection(connection));
  writeJson(`${name}.json`, { ...shown, queues, events, end: await finishJobs(api, api.mmmqConnection(connection)) });
}

export function writeFileJobs() {
  const dir = join(work, 'jobs');
  const broker = { storage: { rootDir: dir } };
  return writeJobs('file-jobs', broker, { dir }, () => {
    assert(readdirSync(join(dir, '@queues')).join().includes('.first'), 'the log was not compacted');
    writeDirectory('file-jobs', dir);
  });
}

export function writePostgresJobs(url, client) {
  return writeJobs('postgres-jobs', { engine: 'postgres', postgres: { url } }, { postgres: { url } }, async () => {
    const { rows } = await client.query(
      `SELECT FROM mmmq_broker.messages WHERE octet_length(payload) BETWEEN 1.5e6 AND 1.6e6`,
    );
    assert.equal(rows.length, 0, 'the log was not compacted');
    writeDump('postgres-jobs.sql.gz', url);
  });
}

import { execFile } from 'node:child_process';
import { promisify } from 'node:util';
import { afterAll, expect } from '@jest/globals';
import { Client } from 'pg';
import { programPath } from '../postgres/local-postgres.js';
import { describeErasure } from '../support/erasure.suite.js';
import { PostgresServer } from '../support/postgres-server.js';

const server = await PostgresServer.start();
afterAll(() => server.stop());

/** A total that is too high would trim a queue's events early, for good. */
const WRONG_TOTALS = `SELECT key FROM mmmq_broker.job_queues q WHERE event_bytes <>
  (SELECT sum(octet_length(content)) FROM mmmq_broker.job_notes WHERE queue_id = q.id AND name = 'events')`;

async function newStore() {
  const url = await server.createDatabase();
  return {
    place: { postgres: { url } },
    flags: ['--database', url],
    contents: async () => {
      const env = { ...process.env, PGOPTIONS: '-c bytea_output=escape' };
      return (await promisify(execFile)(await programPath('pg_dump'), [url], { env, maxBuffer: Infinity })).stdout;
    },
    checkIntegrity: async () => {
      const client = new Client(url);
      await client.connect();
      expect((await client.query(WRONG_TOTALS).finally(() => client.end())).rows).toEqual([]);
    },
  };
}

describeErasure(newStore);

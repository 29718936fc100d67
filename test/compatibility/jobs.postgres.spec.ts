import { afterAll, beforeAll, describe } from '@jest/globals';
import { PostgresServer } from '../support/postgres-server.js';
import { restoreBroker } from './database-dump.js';
import { itContinuesTheJobs } from './stored-jobs.js';

let server: PostgresServer;
beforeAll(async () => {
  server = await PostgresServer.start();
});
afterAll(() => server.stop());

describe('the jobs that release 980e7da0 left in PostgreSQL after kill -9', () => {
  itContinuesTheJobs('980e7da0/postgres-jobs.json', async () => {
    const broker = await restoreBroker(server, '980e7da0/postgres-jobs.sql.gz');
    const { url, timeoutMs } = broker.postgres;
    return { connection: { postgres: { url, timeoutMs } }, broker };
  });
});

import { afterAll, beforeAll, describe } from '@jest/globals';
import { newSchemaName } from '../support/postgres-engine.js';
import { PostgresServer } from '../support/postgres-server.js';
import { faultTests } from './support/fault-run.js';
import { withPort } from './support/postgres-nodes.js';

let server: PostgresServer;
let url: string;

beforeAll(async () => {
  server = await PostgresServer.startOwn();
  url = await server.createDatabase();
});
afterAll(() => server.stop());

describe('BullMQ on { postgres }, under faults', () => {
  faultTests(async () => {
    const [schema, port] = [newSchemaName(), Number(new URL(url).port)];
    return {
      port,
      // A process that is cut off meets its timeout, and must find out what became of its append. The test only reads.
      connection: (through = port) => ({
        postgres: { url: withPort(url, through), schema, timeoutMs: through === port ? 30_000 : 1_000 },
      }),
      mayReject: true,
      faults: { 'crash the database': () => server.crash() },
    };
  });
});

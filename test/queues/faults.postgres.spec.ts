import { afterAll, beforeAll, describe } from '@jest/globals';
import { LocalPgBouncer } from '../postgres/local-pgbouncer.js';
import { newSchemaName } from '../support/postgres-engine.js';
import { PostgresServer } from '../support/postgres-server.js';
import { faultTests, type Place } from './support/fault-run.js';
import { withPort } from './support/postgres-nodes.js';

let server: PostgresServer;
let url: string;

beforeAll(async () => {
  server = await PostgresServer.startOwn();
  url = await server.createDatabase();
});
afterAll(() => server.stop());

function placeAt(through: string, faults: Place['faults']): Place {
  const [schema, port] = [newSchemaName(), Number(new URL(through).port)];
  return {
    port,
    // A process that is cut off meets its timeout, and must find out what became of its step. The test only reads.
    connection: (proxy = port) => ({
      postgres: { url: withPort(through, proxy), schema, timeoutMs: proxy === port ? 30_000 : 1_000 },
    }),
    mayReject: true,
    faults,
  };
}

describe('BullMQ on { postgres }, under faults', () => {
  faultTests(async () => {
    const failOver = await server.local.addStandby();
    return placeAt(url, { 'crash the database': () => server.crash(), 'fail over to a standby': () => failOver() });
  });
});

describe('BullMQ on { postgres } behind PgBouncer, with fewer connections than processes', () => {
  const poolers: LocalPgBouncer[] = [];
  afterAll(() => Promise.all(poolers.map((pooler) => pooler.stop())));
  faultTests(async () => {
    const failOver = await server.local.addStandby();
    const pooler = await LocalPgBouncer.start(url, 'transaction', 2);
    poolers.push(pooler);
    return placeAt(pooler.url, {
      'crash the database': () => server.crash(),
      'fail over to a standby': () => failOver(),
    });
  });
});

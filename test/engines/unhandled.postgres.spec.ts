import { afterAll, beforeAll, describe } from '@jest/globals';
import { newSchemaName, postgresOptions } from '../support/postgres-engine.js';
import { PostgresServer } from '../support/postgres-server.js';
import { describeUnhandled } from './unhandled.suite.js';

let server: PostgresServer;
let url: string;

beforeAll(async () => {
  server = await PostgresServer.start();
  url = await server.createDatabase();
});
afterAll(() => server.stop());

describe('the log of an application on PostgreSQL', () => {
  describeUnhandled(async () => ({ postgres: postgresOptions(url, newSchemaName()) }));
});

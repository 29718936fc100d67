import { afterAll, beforeAll } from '@jest/globals';
import { newSchemaName } from '../support/postgres-engine.js';
import { PostgresServer } from '../support/postgres-server.js';
import { attentionSuite } from './support/attention.suite.js';

let server: PostgresServer, url: string;

beforeAll(async () => {
  server = await PostgresServer.start();
  url = await server.createDatabase();
});
afterAll(() => server.stop());

attentionSuite(async () => {
  const schema = newSchemaName();
  // Connections with different URLs share no store, like those of two processes.
  const postgresOf = (name: string) => ({ url: `${url}?application_name=${name}`, schema });
  return {
    broker: { engine: 'postgres', postgres: postgresOf('broker') },
    connection: { postgres: postgresOf('app') },
  };
});

import { afterAll, beforeAll, describe } from '@jest/globals';
import { newSchemaName } from '../support/postgres-engine.js';
import { PostgresServer } from '../support/postgres-server.js';
import { connectionTests } from './support/differential.js';

let server: PostgresServer;
let url: string;

beforeAll(async () => {
  server = await PostgresServer.start();
  url = await server.createDatabase();
});
afterAll(() => server.stop());

describe('BullMQ on { postgres }', () => {
  connectionTests(3, async () => {
    const schema = newSchemaName();
    // Connections with different URLs share no store, like those of two machines.
    const machine = (name: string) => ({ postgres: { url: `${url}?application_name=${name}`, schema } });
    return { connection: machine('a'), second: machine('b') };
  });
});

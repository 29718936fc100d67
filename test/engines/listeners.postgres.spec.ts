import { afterAll, beforeAll, describe } from '@jest/globals';
import { CuttableProxy } from '../cluster/cuttable-proxy.js';
import { describeListenerKills } from '../crash/listener-kill.suite.js';
import { describeListeners } from '../properties/listeners.suite.js';
import { newSchemaName, postgresEngine, postgresOptions, sql } from '../support/postgres-engine.js';
import { PostgresServer } from '../support/postgres-server.js';

let server: PostgresServer;
let url: string;

beforeAll(async () => {
  server = await PostgresServer.start();
  url = await server.createDatabase();
});
afterAll(() => server.stop());

/** Saves the wait for the lease of a node that has died. */
const expireLeases = (schema: string) => sql(url, `UPDATE ${schema}.nodes SET expires_at = now() - interval '1 s'`);

describe('a dispatcher on PostgreSQL', () => {
  describeListeners(3, () => {
    const schema = newSchemaName();
    return async () => {
      const proxy = await CuttableProxy.start(Number(new URL(url).port));
      const through = Object.assign(new URL(url), { port: String(proxy.port) });
      const engine = postgresEngine(postgresOptions(through.href, schema));
      await engine.open();
      const dispose = async (): Promise<void> => {
        await proxy.stop();
        await engine.close().catch(() => undefined);
        await expireLeases(schema);
      };
      return { engine, kill: () => proxy.cut(), dispose };
    };
  });
});

describe('an application on PostgreSQL', () => {
  describeListenerKills(async () => {
    const schema = newSchemaName();
    return { options: { engine: 'postgres', postgres: { url, schema } }, afterCrash: () => expireLeases(schema) };
  });
});

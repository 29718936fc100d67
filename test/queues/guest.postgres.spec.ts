import { afterAll, expect, it } from '@jest/globals';
import { Client } from 'pg';
import { PostgresServer } from '../support/postgres-server.js';
import { shops } from '../support/shop.js';

const MAIL = 'queues/detail?queue=mail';
const server = await PostgresServer.start();
afterAll(() => server.stop());
const { shop, run, openConsole } = shops();

async function query(url: string, text: string) {
  const client = new Client(url);
  await client.connect();
  return (await client.query(text).finally(() => client.end())).rows;
}

const schemasIn = (url: string) => query(url, "SELECT nspname FROM pg_namespace WHERE nspname ~ 'mmmq|shop'");

async function stoppedShop() {
  const url = await server.createDatabase();
  await (await shop({ postgres: { url }, fails: ['a'] })).end();
  return url;
}

it('retries jobs in another schema than the default, and is no worker', async () => {
  const postgres = { url: await server.createDatabase(), schema: 'shop' };
  const application = await shop({ postgres, fails: ['a', 'b'] });
  const { errors } = await run(['console', postgres.url]);
  expect(errors).toContain('no job queues or topics in schema mmmq_broker; pass --schema with one that has: shop');

  const { call, program } = await openConsole([postgres.url, '--schema', 'shop']);
  expect(await call(MAIL)).toMatchObject({ workers: 1, counts: { failed: 2 } });
  await call('queues/retry', { queue: 'mail', ids: ['a'] });
  await application.printed(/sent a/);
  await application.end();
  const words = ['queues', 'retry', 'mail', 'b', '--schema', 'shop', '--database'];
  expect(await run(words, { DATABASE_URL: postgres.url })).toEqual({ code: 0, output: 'Retried 1 job.\n', errors: '' });
  expect(await call(MAIL)).toMatchObject({ workers: 0, counts: { failed: 0, waiting: 1 } });

  expect(await program.end()).toEqual({ code: 0, signal: null });
  expect(program.output).not.toContain(postgres.url);
  expect(await schemasIn(postgres.url)).toEqual([{ nspname: 'shop' }]);
});

it('creates nothing in an empty database', async () => {
  const url = await server.createDatabase();
  for (const words of [['console'], ['queues', 'list', '--database']])
    expect(await run([...words, url])).toMatchObject({ code: 2, errors: expect.stringContaining('has no job queues') });
  expect(await schemasIn(url)).toEqual([]);
});

it.each([
  ['DELETE FROM mmmq_broker.broker_version WHERE version = -4', 'of an older mmmq'],
  ["UPDATE mmmq_broker.job_store SET stage = 'log'", 'of an older mmmq'],
  ['INSERT INTO mmmq_broker.broker_version VALUES (2)', 'a newer version'],
])('migrates and converts nothing after %s', async (change, reason) => {
  const url = await stoppedShop();
  await query(url, change);
  const state = () => query(url, 'SELECT version, stage FROM mmmq_broker.broker_version, mmmq_broker.job_store');
  const before = await state();
  expect(await run(['console', url])).toMatchObject({ code: 2, errors: expect.stringContaining(reason) });
  expect(await state()).toEqual(before);
});

it('does not bring back a schema that was dropped', async () => {
  const url = await stoppedShop();
  const { call } = await openConsole([url]);
  await query(url, 'DROP SCHEMA mmmq_broker CASCADE');
  for (const route of [MAIL, 'queues']) expect(await call(route)).toMatchObject({ status: 503 });
  expect(await schemasIn(url)).toEqual([]);
});

import { afterAll, describe, expect, it, jest } from '@jest/globals';
import { Client } from 'pg';
import { PostgresServer } from '../support/postgres-server.js';
import { shops } from '../support/shop.js';
import { temporaryDirectories } from '../support/temporary-directory.js';
import { describeGuestCommands, untilProblems } from '../support/guest-commands.suite.js';

const server = await PostgresServer.start();
afterAll(() => server.stop());
const tools = shops();
const { eventsShop, shop, run, follow, openConsole } = tools;
const newDirectory = temporaryDirectories();
jest.setTimeout(600_000);

const SCHEMA = 'mmmq_broker';

async function query(url: string, text: string) {
  const client = new Client(url);
  await client.connect();
  return (await client.query(text).finally(() => client.end())).rows;
}

describeGuestCommands(tools, async () => {
  const url = await server.createDatabase();
  return {
    place: { postgres: { url, schema: 'shop' } },
    flags: ['--database', url, '--schema', 'shop'],
    env: { PGPASSWORD: decodeURIComponent(new URL(url).password) },
  };
});

it('migrates a directory to the schema that the flags name, and starts a broker on it', async () => {
  const [dir, url] = [await newDirectory(), await server.createDatabase()];
  await (await eventsShop({ dir, rejects: [1] })).end();
  const flags = ['--schema', 'shop', '--database'];
  const env = { DATABASE_URL: url };
  expect(await run(['migrate', '--dir', dir, ...flags], env)).toMatchObject({ code: 0 });
  expect((await run(['status', ...flags], env)).output).toContain('1 open dead letter');
  const broker = follow(['start', '--port', '0', '--dir', dir, ...flags], env);
  await broker.printed(/uses schema shop/);
});

describe('a role that only reads', () => {
  /** An application with a dead letter and a failed job, and a role with SELECT on its tables. */
  async function shopWithReader(options: { isRunning?: boolean } = {}) {
    const url = await server.createDatabase();
    await (await shop({ postgres: { url }, fails: ['a'] })).end();
    const application = await eventsShop({ postgres: { url }, rejects: [1], hasJobs: true });
    if (options.isRunning !== true) await application.end();
    const role = await server.createRole(url);
    await query(url, `GRANT USAGE ON SCHEMA ${SCHEMA} TO ${role.name}`);
    await query(url, `GRANT SELECT ON ALL TABLES IN SCHEMA ${SCHEMA} TO ${role.name}`);
    return { url, role, application };
  }

  async function allRows(url: string) {
    const tables = await query(url, `SELECT tablename FROM pg_tables WHERE schemaname = '${SCHEMA}' ORDER BY 1`);
    const all = tables.map(({ tablename }) => `SELECT concat(xmin, t) FROM ${SCHEMA}.${tablename} t`);
    return query(url, `${all.join(' UNION ALL ')} ORDER BY 1`);
  }

  it('sees everything and is refused every action, and a reader that may write changes no row', async () => {
    const { url, role } = await shopWithReader();
    // A poll locks a row after an append that has released its lock early.
    await query(url, `UPDATE ${SCHEMA}.heads SET is_early = true`);
    const before = await allRows(url);
    const { call, program } = await openConsole([role.url]);
    expect(program.output).toContain(`It only reads, because the role ${role.name} may not write`);
    expect(await call('session')).toMatchObject({ readOnlyReason: expect.stringContaining(role.name) });
    await untilProblems(call, ['dead-letters', 'failed-jobs']);
    const name = 'local';
    const reads = ['topics/order.created/messages', `dispatchers/${name}/dead-letters`, 'schedules', 'dispatchers'];
    for (const route of [...reads, 'queues', 'queues/jobs?queue=mail&state=failed', 'queues/all-schedulers'])
      expect([route, await call(route)]).toMatchObject([route, { items: expect.arrayContaining([expect.anything()]) }]);
    for (const route of ['topics/order.created', `dispatchers/${name}`, 'queues/job?queue=mail&id=a', 'delayed'])
      expect([route, await call(route)]).toMatchObject([route, { status: 200 }]);

    const refusal = expect.stringContaining('nothing can be changed here, because the role');
    for (const route of [`dispatchers/${name}/redrives`, 'queues/retry', 'messages', 'retention/run'])
      expect(await call(route, {})).toMatchObject({ status: 403, detail: refusal });
    for (const line of ['publish order.created 1', 'queues pause mail'])
      expect(await run([...line.split(' '), '--database', role.url])).toMatchObject({ code: 4, errors: refusal });
    expect([await program.end(), program.errors]).toEqual([{ code: 0, signal: null }, '']);
    expect(await run(['status', '--database', url])).toMatchObject({ code: 0, errors: '' });
    expect(await allRows(url)).toEqual(before);
  });

  it('follows a running application, also with read-only transactions, and is no node', async () => {
    const { url, role } = await shopWithReader({ isRunning: true });
    await query(url, `GRANT ALL ON ALL TABLES IN SCHEMA ${SCHEMA} TO ${role.name}`);
    await query(url, `ALTER ROLE ${role.name} SET default_transaction_read_only = on`);
    const { call } = await openConsole([role.url]);
    expect(await call('session')).toMatchObject({ readOnlyReason: expect.stringContaining('are read-only') });
    await run(['publish', 'order.created', '{"id":7}', '--database', url]);
    expect(await call('topics/order.created')).toMatchObject({ next: 3 });
    expect(await call('queues/detail?queue=mail')).toMatchObject({ counts: { failed: 1 } });
    expect([(await call('nodes'))['items'], await query(url, `SELECT FROM ${SCHEMA}.nodes`)]).toMatchObject([
      [{}],
      [{}],
    ]);
  });

  it.each([
    ['heads', 'topics-unknown', 'failed-jobs'],
    ['job_store', 'jobs-unknown', 'dead-letters'],
  ])('reports the part that it cannot see without the table %s, until it can', async (table, unknown, seen) => {
    const { url, role } = await shopWithReader();
    await query(url, `REVOKE SELECT ON ${SCHEMA}.${table} FROM ${role.name}`);
    const { call } = await openConsole([role.url]);
    await untilProblems(call, [seen, unknown]);
    expect((await run(['status', '--database', role.url])).output).toContain('could not be checked');
    await query(url, `GRANT SELECT ON ${SCHEMA}.${table} TO ${role.name}`);
    await untilProblems(call, ['dead-letters', 'failed-jobs']);
  });

  it('is told what to grant if it may not use the schema', async () => {
    const { url, role } = await shopWithReader();
    await query(url, `REVOKE USAGE ON SCHEMA ${SCHEMA} FROM ${role.name}`);
    expect(await run(['console', role.url])).toMatchObject({ code: 2, errors: expect.stringContaining('grant this') });
  });
});

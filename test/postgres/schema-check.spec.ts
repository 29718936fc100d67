import { beforeEach, describe, expect, it } from '@jest/globals';
import { MikroORM } from '@mikro-orm/postgresql';
import { Test } from '@nestjs/testing';
import { SchemaCheck } from '../../src/foundation/common/postgres/index.js';
import { ConsumerModule } from '../../src/clients/consumer/index.js';
import { Database } from '../../src/engines/postgres/database.js';
import { ENGINE_LAYOUT } from '../../src/engines/postgres/schema/index.js';
import { INBOX_LAYOUT } from '../../src/integrations/inbox/inbox.database.js';
import { InboxModule, migrateInbox, pgTransactions } from '../../src/integrations/inbox/index.js';
import { migrateOutbox } from '../../src/integrations/outbox/migrate.js';
import { OutboxModule } from '../../src/integrations/outbox/outbox.module.js';
import { OUTBOX_LAYOUT } from '../../src/integrations/outbox/resource/index.js';
import { openPostgresQueues } from '../../src/jobs/queues/connection/postgres-queues.js';
import { DEFAULT_LIMITS } from '../../src/jobs/queues/model/index.js';
import { JOB_LAYOUT, JOB_MIGRATIONS } from '../../src/jobs/queues/postgres/schema/migrations.js';
import { prepareQueues } from '../../src/jobs/queues/postgres/schema/prepare-queues.js';
import { rejectionOf, shopApplications } from '../outbox/support/shop-application.js';
import { postgresNodes } from '../queues/support/postgres-nodes.js';
import { newJob } from '../queues/support/store-fixture.js';
import { postgresEngine, postgresOptions, sql, untilTrue } from '../support/postgres-engine.js';

const SCHEMA = 'mmmq_broker';
const SILENT = { log: () => undefined, warn: () => undefined, error: () => undefined };
/** These hold times, which are only set. */
const CLOCKS = /^(lease_\d+|queue_turn|queue_last_read)$/;

const shop = shopApplications();
const openNode = postgresNodes();

const run = (text) => sql(shop().url, text);
const column = async (text) => (await run(text)).flat();
const open = (url = shop().url) => openNode(url, SCHEMA);
const add = (node, queue) => node.call('addJobs', queue, [newJob(queue, '0', { id: queue })]);
const jobs = () => column(`SELECT queue || ' has ' || name FROM ${SCHEMA}.queue_jobs ORDER BY 1`);
const followAdvice = (message) => run(message.split('run: ')[1]);
const resetSequences = () => run("SELECT setval(oid, 1, false) FROM pg_class WHERE relkind = 'S'");
const startOutbox = () => shop().start(OutboxModule.forRoot(shop().options()));

async function startInbox() {
  const imports = [ConsumerModule.forRoot(), InboxModule.forRoot({ transactions: pgTransactions(shop().pool) })];
  const module = await Test.createTestingModule({ imports }).compile();
  await module.init();
  await module.close();
}

async function roleWith(...grants) {
  const role = await shop().server.createRole(shop().url);
  for (const grant of ['USAGE ON', 'ALL ON ALL TABLES IN', ...grants])
    await run(`GRANT ${grant} SCHEMA ${SCHEMA} TO ${role.name}`);
  return role;
}

/** Opens the topics and the job queues as a command does. */
async function asGuest(url, work) {
  const engine = postgresEngine({ ...postgresOptions(url, SCHEMA), isGuest: true });
  await engine.open();
  try {
    const queues = await openPostgresQueues({ postgres: { url } }, SILENT, { isReadOnly: false });
    await work(engine, queues).finally(() => queues.close());
  } finally {
    await engine.close();
  }
}

async function createAllSchemas() {
  await (await open()).close();
  await migrateOutbox(shop().url, 'mmmq_outbox', { cdc: true });
  await migrateInbox(shop().url);
}

/** Its role cannot apply the migration. */
async function nodeWithoutMigration10() {
  const database = new Database(postgresOptions(shop().url, SCHEMA), SILENT);
  const migrations = JOB_MIGRATIONS.filter(({ version }) => version > -10);
  await prepareQueues(database, SILENT, migrations).finally(() => database.close());
  const { url } = await roleWith('USAGE, SELECT ON ALL SEQUENCES IN');
  return { url, node: await open(url) };
}

it('lists each table and sequence of the migrations in a layout, and each table has a replica identity', async () => {
  await createAllSchemas();
  const layouts = [ENGINE_LAYOUT, JOB_LAYOUT, OUTBOX_LAYOUT, INBOX_LAYOUT];
  const ours = "SELECT relname FROM pg_class c WHERE relnamespace::regnamespace::text LIKE 'mmmq%'";
  const tables = Object.assign({}, ...layouts.map((layout) => layout.tables));
  const counters = layouts.flatMap((layout) => layout.counters);
  const known = counters.map((each) => each.sequence ?? `${each.table}_${each.column}_seq`);
  const sequences = (await column(`${ours} AND relkind = 'S'`)).filter((name) => !CLOCKS.test(name));

  expect(new Set(sequences)).toEqual(new Set([...known, 'outbox_migration_id_seq', 'inbox_migration_id_seq']));
  expect(new Set(await column(`${ours} AND relkind IN ('r', 'p')`))).toEqual(
    new Set([...Object.values(tables).flat(), 'broker_version']),
  );
  expect(await column('SELECT proname FROM pg_proc')).toEqual(expect.arrayContaining(Object.keys(tables)));
  expect(await column(`${ours} AND relkind = 'r' AND pg_get_replica_identity_index(oid) IS NULL`)).toEqual([]);
});

describe('the id of a queue', () => {
  /** An old queue has lost its first events. While it has them, their keys collide with those of the new queue. */
  const trimEvents = (node) => node.call('trimEvents', 'a', 0).then(() => node.call('trimEvents', 'b', 0));

  it('is not given out twice, also if the queue is older than the constraint', async () => {
    const { node } = await nodeWithoutMigration10();
    await add(node, 'a');
    await open();
    await add(node, 'b');
    await trimEvents(node);
    await resetSequences();

    // The node tries twice, so it draws the ids of both queues.
    await expect(add(node, 'c')).rejects.toThrow('job_queue_ids is behind');
    expect(await jobs()).toEqual(['a has a', 'b has b']);
  });

  it('is repaired at startup by a role that cannot migrate', async () => {
    const { url, node } = await nodeWithoutMigration10();
    for (const queue of ['a', 'b']) await add(node, queue);
    await resetSequences();
    await add(await open(url), 'c');

    expect(node.problems).toEqual([expect.stringContaining('so no constraint keeps')]);
    expect(await jobs()).toEqual(['a has a', 'b has b', 'c has c']);
  });

  it('fails startup if two queues already share it, until the advice is followed', async () => {
    const { node } = await nodeWithoutMigration10();
    for (const queue of ['a', 'b']) await add(node, queue);
    await trimEvents(node);
    await resetSequences();
    await add(node, 'c');
    await node.close();
    const { message } = await rejectionOf(open());
    expect(message).toContain('"a" and "c"');

    await followAdvice(message);
    const restarted = await open();
    for (const queue of ['a', 'c']) await add(restarted, queue);
    expect(await jobs()).toEqual(['a has a', 'b has b', 'c has c']);
  });

  it.each([
    ['gets its constraint while other steps run', `LOCK ${SCHEMA}.job_queues IN ROW EXCLUSIVE MODE`, 0],
    ['goes without it while the creation of a queue hangs', `SELECT nextval('${SCHEMA}.job_queue_ids')`, 1],
  ])('%s', async (_, statement, warnings) => {
    await nodeWithoutMigration10();
    const client = await shop().pool.connect();
    await client.query(`BEGIN; ${statement}`);
    const node = await open().finally(() => client.release(true));

    expect(node.problems).toHaveLength(warnings);
  });
});

describe('a sequence that is behind', () => {
  const layout = { tables: {}, counters: [{ table: 'items', column: 'id' }] };
  const NEXT = `SELECT nextval('${SCHEMA}.items_id_seq')::float8`;
  const fillTo = (id) =>
    run(`CREATE SCHEMA ${SCHEMA} CREATE TABLE items (id bigserial); INSERT INTO ${SCHEMA}.items VALUES (${id})`);

  async function repair(url = shop().url) {
    const warnings = [];
    const select = async (text) => (await sql(url, text))[0][0];
    const check = new SchemaCheck(layout, { schema: SCHEMA, select, failure: (problem) => new Error(problem) });
    await check.repairSequences((message) => warnings.push(message));
    return warnings;
  }

  it.each([50_000, 5e9])('passes %d and never goes back, while twenty processes repair and use it', async (id) => {
    await fillTo(id);
    const started = await Promise.all(
      Array.from({ length: 20 }, async () => ({
        warnings: await repair(),
        ids: await column(`${NEXT} FROM generate_series(1, 100)`),
      })),
    );
    const ids = started.flatMap((each) => each.ids);

    expect(new Set(ids).size).toBe(ids.length);
    expect(Math.min(...ids)).toBeGreaterThan(id);
    expect(started.flatMap((each) => each.warnings)).toHaveLength(1);
  });

  it.each(['SELECT', 'USAGE'])(
    'is refused if %s is not enough, unless it was restarted past the data',
    async (right) => {
      await fillTo(5e9);
      const { url } = await roleWith(`${right} ON ALL SEQUENCES IN`);
      await run(`ALTER SEQUENCE ${SCHEMA}.items_id_seq RESTART ${5e9 + 1}`);
      expect(await repair(url)).toEqual([]);

      await resetSequences();
      await followAdvice((await rejectionOf(repair(url))).message);
      expect(await repair(url)).toEqual([expect.stringContaining('advanced')]);
    },
  );

  it('causes a warning if the role may not read it', async () => {
    await fillTo(1);
    const { url } = await roleWith();
    const [warning] = await repair(url);
    expect(warning).toContain('GRANT USAGE ON ALL SEQUENCES');
    await followAdvice(warning);
    await repair(url);

    expect(await column(NEXT)).toEqual([2]);
  });

  it('is repaired by running nodes that find another database', async () => {
    const logged = [];
    const engine = postgresEngine(postgresOptions(shop().url, SCHEMA), logged);
    await engine.open();
    try {
      const node = await open();
      await add(node, 'a');
      await resetSequences();
      await run(`UPDATE ${SCHEMA}.broker_version SET version = version`);
      await add(node, 'b');
      await untilTrue(() => logged.join().includes(`advanced the sequence ${SCHEMA}.topics_id_seq`));
    } finally {
      await engine.close();
    }
    expect(await jobs()).toEqual(['a has a', 'b has b']);
  });

  it('is repaired by a command that comes before any node, and stops none that may not repair it', async () => {
    const node = await open();
    await add(node, 'a');
    await node.close();
    const { url: limitedUrl } = await roleWith('SELECT ON ALL SEQUENCES IN');
    await resetSequences();

    await asGuest(limitedUrl, async (_, queues) => expect(await queues.clients()).toEqual([]));
    await asGuest(shop().url, async (engine, queues) => {
      await engine.create('b');
      await queues.client({ limits: DEFAULT_LIMITS })('addJobs', 'b', [newJob('b', '0', { id: 'b' })]);
    });
    expect(await jobs()).toEqual(['a has a', 'b has b']);
  });

  it('does not fail the next migration of the outbox', async () => {
    await resetSequences();
    expect(await migrateOutbox(shop().url, 'mmmq_outbox', { cdc: true })).toEqual(['0002_cdc']);
  });
});

describe('missing tables', () => {
  const FEATURES = {
    mmmq_broker: { migrate: open, start: async () => add(await open(), 'a') },
    mmmq_outbox: { migrate: () => migrateOutbox(shop().url, 'mmmq_outbox'), start: startOutbox },
    mmmq_inbox: { migrate: () => migrateInbox(shop().url), start: startInbox },
  };
  beforeEach(createAllSchemas);

  async function expectWorkingAdvice(schema, tables = '') {
    const { migrate, start } = FEATURES[schema];
    const { message } = await rejectionOf(start());
    expect(message).toContain(`is missing tables of mmmq in schema ${schema} (${tables}`);
    await expect(migrate()).rejects.toThrow(message);
    await followAdvice(message);
    await migrate();
    await start();
  }

  async function updateWithMikroOrm(schemaGenerator) {
    const options = { clientUrl: shop().url, discovery: { warnWhenNoEntities: false }, schemaGenerator };
    const orm = await MikroORM.init(options);
    await orm.schema.update().finally(() => orm.close());
  }

  it('are reported after MikroORM has dropped them all, which ignoreSchema prevents', async () => {
    const tables = () => column("SELECT tablename FROM pg_tables WHERE schemaname LIKE 'mmmq%' ORDER BY 1");
    const before = await tables();
    await updateWithMikroOrm({ ignoreSchema: Object.keys(FEATURES) });
    expect(await tables()).toEqual(before);

    await expect(updateWithMikroOrm({})).rejects.toThrow('drop schema');
    expect(await tables()).toEqual([]);
    await expect(asGuest(shop().url, async () => undefined)).rejects.toThrow('is missing tables of mmmq');
    for (const schema of Object.keys(FEATURES)) await expectWorkingAdvice(schema);
  });

  it('are reported if only some are gone', async () => {
    const dropped = { mmmq_broker: 'job_groups', mmmq_outbox: 'outbox_scope_wake', mmmq_inbox: 'inbox_hold' };
    for (const [schema, table] of Object.entries(dropped)) {
      await run(`DROP TABLE ${schema}.${table} CASCADE`);
      await expectWorkingAdvice(schema, `${table})`);
    }
  });

  it.each(['messages', 'cluster', 'job_store', 'job_notes'])('are named by a command if %s is gone', async (table) => {
    await run(`DROP TABLE ${SCHEMA}.${table} CASCADE`);

    await expect(asGuest(shop().url, async () => undefined)).rejects.toThrow(
      `is missing tables of mmmq in schema ${SCHEMA} (${table})`,
    );
  });
});

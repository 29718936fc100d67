import { join } from 'node:path';
import type { INestApplication } from '@nestjs/common';
import { afterAll, afterEach, beforeAll, describe, expect, it } from '@jest/globals';
import { Client } from 'pg';
import { registerSchemas } from '../../src/foundation/contracts/registry/index.js';
import { ConnectWorker, KafkaCluster, readWithJava, type JavaRecord } from '../kafka-cluster/index.js';
import { SchemaRegistryServer } from '../kafka-cluster/schema-registry.js';
import { firstExample } from '../package/guide-examples.js';
import { nodeProcesses } from '../support/node-process.js';
import { PostgresServer } from '../support/postgres-server.js';
import { avroNote, CdcShop, KEYS, PARTITIONS, type Servers } from './support/cdc-shop.js';
import { eventIdOf } from './support/kafka-path.js';
import { startNoteConsumer } from './support/note-consumer.js';

const CLI = join(import.meta.dirname, '../../dist/cli/main.js');
const LONG_MS = 600_000;
const start = nodeProcesses();
const shops: CdcShop[] = [];
let servers: Servers;
let consumer: INestApplication | undefined;

beforeAll(async () => {
  const [postgres, cluster] = await Promise.all([
    PostgresServer.startOwn({ wal_level: 'logical', fsync: 'off' }),
    KafkaCluster.start(),
  ]);
  servers = { postgres, cluster, worker: await ConnectWorker.start(cluster) };
  await limitWal('1GB');
}, LONG_MS);
afterEach(async () => {
  await consumer?.close();
  consumer = undefined;
  await Promise.all(shops.splice(0).map((shop) => shop.close()));
});
afterAll(async () => {
  await servers.cluster.close();
  await servers.postgres.stop();
});

async function newShop(name: string, more: Partial<Servers> = {}): Promise<CdcShop> {
  const shop = await CdcShop.open({ ...servers, ...more }, name);
  shops.push(shop);
  return shop;
}

async function limitWal(size: string): Promise<void> {
  const client = new Client({ connectionString: servers.postgres.url });
  await client.connect();
  await client.query(`ALTER SYSTEM SET max_slot_wal_keep_size = '${size}'`);
  await client.query('SELECT pg_reload_conf()');
  await client.end();
}

/** Checks with the Java client that the topic has exactly the committed events, and returns its records. */
async function expectEveryEvent(shop: CdcShop): Promise<JavaRecord[]> {
  await shop.relayIsIdle();
  const records = await readWithJava(servers.cluster, shop.name);
  expect([...new Set(records.map(eventIdOf))].toSorted()).toEqual(shop.committed.toSorted());
  expect(
    await shop.value('SELECT count(*)::integer FROM pg_replication_slots WHERE database = current_database()'),
  ).toBe(0);
  return records;
}

interface EventRow {
  readonly event_id: string;
  readonly publication_epoch: string;
  readonly partition_key_text: string;
  readonly envelope_bytes: Buffer;
  readonly traceparent: string | null;
  readonly tracestate: string | null;
}

/** Checks that each record is the one defined by its row, whoever sent it, and that the publishers took turns. */
async function expectOneFormatAndOnePublisher(shop: CdcShop, records: readonly JavaRecord[]): Promise<void> {
  const { rows } = await shop.pool.query<EventRow>('SELECT * FROM outbox_event');
  const events = new Map(rows.map((row) => [row.event_id, row]));
  const partitions = new Map<string, number>();
  const epochs = new Map<number, number[]>();
  for (const record of records) {
    const row = events.get(eventIdOf(record)) as EventRow;
    const { event_id: id, partition_key_text: key, traceparent, tracestate } = row;
    const headers = Object.entries({
      id,
      'contract-id': 'note.written',
      'payload-version': '1',
      traceparent,
      tracestate,
    });
    expect(record.headers.map(([name, value]) => [name, value?.toString()])).toEqual(
      headers.filter(([, value]) => value !== null),
    );
    expect(record.key?.toString()).toBe(key);
    expect(record.value?.equals(row.envelope_bytes)).toBe(true);
    expect(record.partition).toBe(partitions.get(key) ?? record.partition);
    partitions.set(key, record.partition);
    epochs.set(record.partition, [...(epochs.get(record.partition) ?? []), Number(row.publication_epoch)]);
  }
  for (const sequence of epochs.values()) expect(sequence).toEqual(sequence.toSorted((a, b) => a - b));
  expect(new Set([...epochs.values()].flat())).toEqual(new Set([1, 2, 3]));
}

/** The kill usually causes duplicates. This makes one certain, and follows it with an event for every key. */
async function publishLastEventAgain(shop: CdcShop): Promise<void> {
  await shop.relayIsIdle();
  await shop.pool.query(
    `UPDATE outbox_delivery SET state = 'READY', eligible_at = now(), delivery_recorded_at = NULL, terminal_at = NULL
     WHERE event_id = $1`,
    [shop.committed.at(-1)],
  );
  await shop.relayIsIdle();
  for (let key = 0; key < KEYS; key += 1) await shop.write();
}

/** Runs the commands of the guide's first example, with its variables pointing at the test's servers. */
async function followGuide(shop: CdcShop): Promise<void> {
  const lines = (await firstExample('docs/outbox/cdc.md', 'sh')).split('\n').filter((line) => line.startsWith('npx '));
  let output = '';
  for (const line of lines) {
    const command = start(CLI, {
      cwd: import.meta.dirname,
      env: shop.environment,
      arguments: line.split(' ').slice(2),
    });
    const { code } = await command.ended();
    expect({ line, code, errors: code === 0 ? '' : command.errors + command.output }).toEqual({
      line,
      code: 0,
      errors: '',
    });
    ({ output } = command);
  }
  expect(output).toMatch(/^state +READY$/m);
}

async function expectTask(shop: CdcShop, state: string): Promise<void> {
  await shop.until(
    `the task is ${state}`,
    async () => (await shop.connect.status(shop.connector))?.tasks[0]?.state === state,
  );
}

async function stopConnector(shop: CdcShop): Promise<void> {
  await shop.connect.request('PUT', `/connectors/${shop.connector}/stop`);
  await shop.until('the connector has stopped', async () => {
    const status = await shop.connect.status(shop.connector);
    const isActive = await shop.value('SELECT active FROM pg_replication_slots WHERE slot_name = $1', shop.connector);
    return status?.connector.state === 'STOPPED' && status.tasks.length === 0 && isActive === false;
  });
}

/**
 * An advance past a checkpoint also moves `restart_lsn`, unless an older transaction is open. PostgreSQL writes a
 * record with the same effect every 15 s, so the checkpoint makes a rare case the usual one.
 */
async function advanceSlot(shop: CdcShop): Promise<void> {
  await shop.pool.query('CHECKPOINT');
  await shop.pool.query('SELECT pg_replication_slot_advance($1, pg_current_wal_lsn())', [shop.connector]);
}

async function problemsOf(shop: CdcShop): Promise<string[]> {
  return (await shop.status()).problems.map(({ code }) => code);
}

/** Rolls back and backfills, and checks that exactly the lost events are backfilled. */
async function expectRecovery(shop: CdcShop, lost: readonly string[], ...rollbackOptions: string[]): Promise<void> {
  expect(await shop.run('rollback', ...rollbackOptions)).toMatchObject({
    code: 1,
    output: expect.stringContaining('run "mmmq outbox cdc backfill --'),
  });
  expect(await shop.run('cutover')).toMatchObject({ code: 1, output: expect.stringContaining('UNMET    gap') });
  expect(await shop.succeed('backfill', '--dry-run')).toContain(`${lost.length} events are not in their topics`);
  expect((await shop.status()).state).toBe('DATA_GAP_SUSPECTED');
  await shop.succeed('backfill');

  await expectEveryEvent(shop);
  const backfilled = await shop.value(
    `SELECT json_agg(event_id ORDER BY event_id) FROM outbox_delivery JOIN outbox_cdc_manifest USING (event_id)
     JOIN outbox_cdc_audit ON audit_id = backfill_audit_id WHERE operator_id = 'ops' AND detail ->> 'change' = 'INC-1'`,
  );
  expect(backfilled).toEqual(lost.toSorted());
  expect((await shop.status()).state).toBe('INACTIVE');
}

describe('change data capture with Debezium', () => {
  it(
    'loses nothing through polling, shadow, cutover, a killed worker and rollback while writers run [D5]',
    async () => {
      const shop = await newShop('journey');
      consumer = await startNoteConsumer(shop, servers.cluster);
      shop.startWriters();
      await shop.moreWrites(10);
      expect(await shop.succeed('check')).toContain('ok       plug-in: Debezium 3.8.0.Final');

      expect(await shop.run('shadow')).toMatchObject({
        code: 1,
        output: expect.stringContaining('topic journey_shadow'),
      });
      await servers.cluster.createTopic({ name: 'journey_shadow', partitions: PARTITIONS });
      const shadow = JSON.parse(await shop.succeed('shadow', '--events', '40', '--json')) as { events: number };
      expect(shadow).toMatchObject({ isEqual: true, partitionsCompared: shadow.events });
      expect(shadow.events).toBeGreaterThanOrEqual(40);
      await shop.pool.query(`SELECT pg_create_logical_replication_slot('journey_shadow_killed', 'pgoutput')`);
      expect(await shop.run('cutover')).toMatchObject({ code: 1, output: expect.stringContaining('--clean-up') });
      await shop.succeed('shadow', '--clean-up');

      await shop.succeed('cutover');
      await shop.until(
        'the instance is ready',
        async () => (await shop.health.cdc())['outbox-cdc']['state'] === 'READY',
      );
      expect(await shop.registry.metrics()).toMatch(/^outbox_cdc_ready 1$/m);
      await shop.moreWrites(30);

      await servers.worker.kill();
      await shop.until(
        'the instance is not ready',
        async () => (await shop.health.cdc())['outbox-cdc'].status === 'down',
      );
      expect(await shop.status()).toMatchObject({ state: 'NOT_READY', publisher: 'connector' });
      await servers.worker.launch();
      expect(await shop.succeed('verify')).toMatch(/[1-9]\d* events found in their topics, 0 not found/);
      await shop.until('CDC is ready', async () => (await shop.status()).state === 'READY');

      await shop.succeed('rollback');
      await shop.moreWrites(10);
      await shop.stopWriters();
      expect(shop.rolledBack.length).toBeGreaterThan(0);
      await publishLastEventAgain(shop);
      const records = await expectEveryEvent(shop);
      await expectOneFormatAndOnePublisher(shop, records);
      expect(records.length).toBeGreaterThan(shop.committed.length);
      await shop.until('every event has had its effect', async () => {
        return (await shop.value('SELECT count(DISTINCT event_id)::integer FROM effect')) === shop.committed.length;
      });
      expect(await shop.value('SELECT count(*)::integer FROM effect')).toBe(shop.committed.length);
      expect(await servers.cluster.countRecords('journey.dlt')).toBe(0);
      expect(await shop.value('SELECT count(*)::integer FROM outbox_cdc_gap')).toBe(0);
      expect(await shop.connect.request('GET', '/connectors')).toEqual([]);
    },
    LONG_MS,
  );

  it(
    'resumes a cutover and a rollback that are killed in every step, after its effect and before its record [D17]',
    async () => {
      const shop = await newShop('killed');
      await shop.pool.query(`
        CREATE TABLE public.kill_point (step text);
        CREATE FUNCTION public.wait_for_kill() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN
          WHILE EXISTS (SELECT FROM public.kill_point WHERE step = NEW.detail ->> 'step') LOOP
            PERFORM pg_sleep(0.05);
          END LOOP;
          RETURN NEW;
        END $$;
        CREATE TRIGGER waits BEFORE INSERT ON outbox_cdc_audit FOR EACH ROW EXECUTE FUNCTION public.wait_for_kill()`);
      const steps = {
        cutover: ['publication', 'slot', 'connector', 'switch', 'drain', 'start', 'confirm'],
        rollback: ['switch', 'drain', 'stop', 'release', 'remove', 'confirm'],
      };
      shop.startWriters();

      for (const [procedure, names] of Object.entries(steps)) {
        for (const step of names) {
          await shop.pool.query('INSERT INTO kill_point VALUES ($1)', [step]);
          const command = start(CLI, { cwd: import.meta.dirname, arguments: shop.arguments(procedure) });
          const waiting = `SELECT count(*) > 0 FROM pg_stat_activity WHERE wait_event = 'PgSleep'`;
          await shop
            .until(`${procedure} reaches ${step}`, () => shop.value<boolean>(waiting))
            .catch((cause: unknown) => {
              throw new Error(command.errors + command.output, { cause });
            });
          await command.end('SIGKILL');
          await shop.pool.query('DELETE FROM kill_point');
          await shop.until('the killed session ends', async () => !(await shop.value<boolean>(waiting)));
          expect(command.errors).toMatch(new RegExp(`\\d\\. ${step} +to do`));
        }
        await shop.succeed(procedure);
        const recorded = `SELECT json_agg(detail ->> 'step' ORDER BY audit_id) FROM outbox_cdc_audit WHERE action = $1`;
        expect(await shop.value(recorded, procedure)).toEqual(names);
      }

      await shop.stopWriters();
      await expectOneFormatAndOnePublisher(shop, await expectEveryEvent(shop));
    },
    LONG_MS,
  );

  it('rolls back a cutover that stopped before the switch, and one that stopped after it [D18]', async () => {
    const shop = await newShop('unfinished');
    await shop.succeed('cutover', '--until', 'connector');
    await shop.write();
    await shop.succeed('rollback');

    await shop.succeed('cutover', '--until', 'switch');
    expect(await shop.status()).toMatchObject({ authority: 'CDC', publisher: 'relay', connector: 'unfinished_2' });
    await expectRecovery(shop, [await shop.write()]);
  });

  it('detects a slot that was dropped before the first offset and that Debezium created again [D11]', async () => {
    const shop = await newShop('dropped');
    // No inspection may see the slot while it is missing.
    await shop.start({ sampleIntervalMs: 60_000 });
    await shop.succeed('cutover', '--until', 'drain');
    const lost = [await shop.write()];
    await shop.pool.query('SELECT pg_drop_replication_slot($1)', [shop.connector]);
    await shop.connect.request('PUT', `/connectors/${shop.connector}/resume`);
    await shop.until(
      'an offset is stored',
      async () => (await shop.connect.offset(shop.connector))?.commitLsn !== undefined,
    );
    await expectTask(shop, 'RUNNING');
    await shop.write();
    await shop.until('the later event is published', async () => (await servers.cluster.countRecords(shop.name)) === 1);

    expect(await shop.run('cutover')).toMatchObject({ code: 2, notes: expect.stringContaining('DATA_GAP_SUSPECTED') });
    expect((await shop.status()).state).toBe('DATA_GAP_SUSPECTED');
    await expectRecovery(shop, lost);
  });

  it('detects an advanced slot by its position, and by the missing event after a resume [D12]', async () => {
    const shop = await newShop('advanced');
    await shop.succeed('cutover');
    const lost: string[] = [];
    await shop.whileSlotKeepsWal(async () => {
      await stopConnector(shop);
      lost.push(await shop.write());
      await advanceSlot(shop);
    });
    await shop.until('the instance reports it', async () =>
      /^outbox_cdc_gap_suspected 1$/m.test(await shop.registry.metrics()),
    );
    expect((await shop.health.cdc())['outbox-cdc']).toMatchObject({
      status: 'down',
      problems: expect.arrayContaining(['SLOT_AHEAD']),
    });

    await shop.connect.request('PUT', `/connectors/${shop.connector}/resume`);
    await shop.write();
    await shop.offsetPassesCurrentLsn();
    await expectTask(shop, 'RUNNING');
    expect(await shop.run('verify')).toMatchObject({ code: 1, output: expect.stringContaining('1 not found') });
    expect(await problemsOf(shop)).toEqual(expect.arrayContaining(['SLOT_AHEAD', 'EVENTS_MISSING']));
    expect(await shop.run('backfill')).toMatchObject({
      code: 2,
      notes: expect.stringMatching(/"mmmq outbox cdc rollback --database \S+ --kafka \S+ --operator ops" first/),
    });
    await expectRecovery(shop, lost);
  });

  it('recovers from a slot that was advanced so far that the task fails [D13]', async () => {
    const shop = await newShop('beyond');
    await shop.succeed('cutover');
    await stopConnector(shop);
    const lost = [await shop.write()];
    const isPast = 'SELECT restart_lsn > $2 FROM pg_replication_slots WHERE slot_name = $1';
    const afterEvent = await shop.value('SELECT pg_current_wal_lsn()');
    await shop.until('the slot no longer keeps the WAL of the stored offset', async () => {
      await advanceSlot(shop);
      return await shop.value<boolean>(isPast, shop.connector, afterEvent);
    });
    await shop.connect.request('PUT', `/connectors/${shop.connector}/resume`);
    await expectTask(shop, 'FAILED');
    lost.push(await shop.write());

    expect(await problemsOf(shop)).toEqual(['SLOT_AHEAD', 'CONNECTOR_NOT_RUNNING']);
    await expectRecovery(shop, lost);
  });

  it('follows the guide, closes a false alarm, adds a route, and detects a slot that lost its WAL [D8]', async () => {
    const shop = await newShop('shop');
    await followGuide(shop);
    await shop.pool.query(`ALTER PUBLICATION shop SET (publish = 'insert, truncate')`);
    expect(await problemsOf(shop)).toContain('PUBLICATION_CHANGED');
    await shop.pool.query(`ALTER PUBLICATION shop SET (publish = 'insert')`);
    await shop.until('a backfill closes the false alarm', async () => {
      await shop.succeed('backfill');
      return (await shop.status()).state === 'READY';
    });

    await servers.cluster.createTopic({ name: 'shop.v2', partitions: PARTITIONS });
    await expect(shop.start({ topic: 'shop.v2' })).rejects.toThrow('cdc route notes shop.v2 shop.v2');
    await shop.succeed('route', 'notes', 'shop.v2', 'shop.v2');
    await shop.start({ topic: 'shop.v2' });
    await shop.write();
    await shop.succeed('verify');
    expect(await servers.cluster.countRecords('shop.v2')).toBe(1);
    shop.committed.pop();
    await shop.start();

    await stopConnector(shop);
    const lost = [await shop.write(), await shop.write()];
    await limitWal('1MB');
    await shop.until('the slot is invalidated', async () => {
      await shop.pool.query(`SELECT pg_logical_emit_message(false, 'filler', ''), pg_switch_wal()`);
      await shop.pool.query('CHECKPOINT');
      return (
        (await shop.value('SELECT wal_status FROM pg_replication_slots WHERE slot_name = $1', shop.connector)) ===
        'lost'
      );
    });
    await limitWal('1GB');
    await shop.connect.request('PUT', `/connectors/${shop.connector}/resume`);
    await shop.until(
      'it reports RUNNING',
      async () => (await shop.connect.status(shop.connector))?.connector.state === 'RUNNING',
    );

    expect(await problemsOf(shop)).toContain('SLOT_INVALIDATED');
    await expectRecovery(shop, lost, '--abandon-connector');
  });

  it('publishes only new inserts, also after a column is added [D1]', async () => {
    const shop = await newShop('inserts');
    await shop.write();
    await shop.succeed('cutover');
    await shop.pool.query('ALTER TABLE outbox_event ADD COLUMN later text');
    const removed = await shop.write();
    await shop.succeed('verify');
    await shop.pool.query(`
      BEGIN; SET LOCAL session_replication_role = replica;
      UPDATE outbox_event SET later = 'x' WHERE event_id = '${removed}';
      DELETE FROM outbox_event WHERE event_id = '${removed}'; COMMIT`);
    await shop.write();
    await shop.offsetPassesCurrentLsn();
    await expectTask(shop, 'RUNNING');
    expect((await readWithJava(servers.cluster, shop.name)).map(eventIdOf).toSorted()).toEqual(
      shop.committed.toSorted(),
    );
    await shop.succeed('rollback');
  });

  it(
    'publishes the same Avro frames as the relay, without the registry [S21]',
    async () => {
      const server = await SchemaRegistryServer.start();
      const schemaRegistry = { url: server.url };
      const shop = await registerSchemas(schemaRegistry, [avroNote], () => 'frames', [])
        .then(() => newShop('frames', { schemaRegistry }))
        .finally(() => server.close());
      for (const command of ['cutover', 'rollback', undefined]) {
        for (let count = 0; count < 4; count += 1) await shop.write();
        if (command !== undefined) await shop.succeed(command);
      }
      const records = await expectEveryEvent(shop);
      await expectOneFormatAndOnePublisher(shop, records);
      expect(new Set(records.map(({ value }) => value?.[0]))).toEqual(new Set([0]));
    },
    LONG_MS,
  );

  it('suspects a gap after a standby is promoted, and backfills what the connector had not read [D2]', async () => {
    const failOver = await servers.postgres.local.addStandby();
    const shop = await newShop('promoted');
    await shop.succeed('cutover');
    await shop.write();
    await shop.succeed('verify');
    await stopConnector(shop);
    const lost = [await shop.write(), await shop.write()];
    await failOver();

    expect((await shop.status()).state).toBe('DATA_GAP_SUSPECTED');
    expect(await problemsOf(shop)).toContain('SLOT_MISSING');
    await expectRecovery(shop, lost);
  });
});

import { join } from 'node:path';
import { afterAll, beforeAll, expect, it } from '@jest/globals';
import { deleteRecords } from '../../src/kafka/admin/index.js';
import { GroupCoordinator } from '../../src/kafka/group/index.js';
import { KafkaCluster, startMirrorMaker } from '../kafka-cluster/index.js';
import { nodeProcesses } from '../support/node-process.js';
import { problemsOf, waitUntil } from './support/consumer-applications.js';
import { openTransport } from './support/raw-client.js';
import { stateShops } from './support/state-shop.js';

const CLI = join(import.meta.dirname, '../../dist/cli/main.js');
const start = nodeProcesses();
const newShop = stateShops();
let source: KafkaCluster;
let standby: KafkaCluster;
beforeAll(async () => void ([source, standby] = await Promise.all([KafkaCluster.start(), KafkaCluster.start()])));
afterAll(() => Promise.all([source.close(), standby.close()]));

const changes = (quantity: number) => Array.from({ length: 100 }, (_, key) => [`k${key}`, quantity] as const);

it('after a failover with a lagging MirrorMaker, each effect happens once and in order [M2]', async () => {
  const shop = await newShop();
  const countOf = async (table: string) => (await shop.column(`SELECT 1 FROM ${table}`)).length;
  await shop.createTopic(source);
  await shop.start(source);
  await shop.set(...changes(1));
  const first = await shop.consume(source);
  await waitUntil(async () => (await countOf('effect')) === 100);
  const killMirror = await startMirrorMaker(source, standby);
  const transport = await openTransport(standby.bootstrapServers);
  await waitUntil(async () => (await new GroupCoordinator(transport, shop.topic).committed()).length === 1);
  await transport.close();
  await waitUntil(async () => (await standby.countRecords(shop.topic)) === 100);
  await killMirror();

  // The consumer sees some events that the mirror lacks, and misses others.
  await shop.set(...changes(2).slice(0, 10));
  await waitUntil(async () => (await countOf('effect')) === 110);
  await first.app.close();
  await shop.set(...changes(3));
  await shop.delivered();
  // Leaves more due retries than a claim scans, as an outage does.
  await shop.pool.query(`
    CREATE FUNCTION fence() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN RETURN NULL; END';
    CREATE TRIGGER fence BEFORE UPDATE OF claim_count ON outbox_delivery FOR EACH ROW EXECUTE FUNCTION fence()`);
  await shop.set(...changes(4));
  await shop.stop();
  await shop.pool.query(`DROP TRIGGER fence ON outbox_delivery;
    UPDATE outbox_delivery SET state = 'RETRY_WAIT', next_attempt_at = now(), eligible_at = now()
    WHERE state = 'READY'`);
  await source.kill(1);

  expect(await shop.republish(standby)).toMatchObject({ code: 0, delivered: 210, missing: 110, republished: 110 });
  await shop.start(standby);
  await shop.delivered();
  const { state } = await shop.consume(standby, { startAt: 'COMMITTED' });
  await waitUntil(async () => (await countOf('effect')) >= 310);
  expect(await shop.column('SELECT id FROM effect ORDER BY 1')).toEqual(
    await shop.column('SELECT event_id COLLATE "default" FROM outbox_event ORDER BY 1'),
  );
  expect(state).toEqual(await shop.state());
}, 240_000);

it('a killed republish continues, and a group without an offset waits for EARLIEST [M3]', async () => {
  const shop = await newShop();
  const audited = () => shop.column('SELECT event_id FROM outbox_disposition_audit');
  await shop.createTopic(standby);
  await shop.start(standby);
  // One more than a transaction of the command holds.
  await shop.set(...Array.from({ length: 1001 }, (_, key) => [`k${key}`, 1] as const));
  await shop.delivered();
  await shop.stop();
  const transport = await openTransport(standby.bootstrapServers);
  const [leader] = (await transport.metadata([])).brokers.values();
  const count = await standby.countRecords(shop.topic);
  await deleteRecords(transport, leader!, { topic: shop.topic, partition: 0 }, count).finally(() => transport.close());

  const blocker = await shop.pool.connect();
  try {
    await blocker.query(`BEGIN; SELECT FROM outbox_delivery WHERE event_id = 'e1001' FOR UPDATE`);
    const command = start(CLI, { cwd: import.meta.dirname, arguments: await shop.republishArguments(standby) });
    const isBlocked = `SELECT 1 FROM pg_stat_activity WHERE datname = current_database() AND wait_event_type = 'Lock'`;
    await waitUntil(async () => (await shop.column(isBlocked)).length > 0);
    await command.end('SIGKILL');
  } finally {
    await blocker.query('ROLLBACK').finally(() => blocker.release());
  }
  expect(await audited()).toHaveLength(1000);
  expect(await shop.republish(standby)).toMatchObject({ code: 0, missing: 1, republished: 1 });
  expect(await audited()).toHaveLength(1001);
  await shop.start(standby);
  await shop.delivered();

  const stopped = await shop.consume(standby, { startAt: 'COMMITTED' });
  await waitUntil(() => problemsOf(stopped).includes('NO_COMMITTED_OFFSET'));
  await stopped.app.close();
  expect(stopped.received).toEqual([]);
  const { state } = await shop.consume(standby, { startAt: 'EARLIEST', maxUncommitted: 100 });
  await waitUntil(async () => (await shop.column('TABLE effect')).length === 1001);
  expect(state).toEqual(await shop.state());
}, 240_000);

import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, it } from '@jest/globals';
import { ConnectWorker, KafkaCluster, readWithJava } from '../kafka-cluster/index.js';
import { PostgresServer } from '../support/postgres-server.js';
import { CdcShop } from './support/cdc-shop.js';
import { eventIdOf } from './support/kafka-path.js';

const LONG_MS = 600_000;
const EVENTS = { topic: 'shop' };
const PRINCIPALS = ['--principals', 'User:shop', 'User:debezium'];
const credentialsOf = (name: string) =>
  ({ ca: 'env:CA', username: `env:${name}`, password: `env:${name}_PASSWORD` }) as const;

let postgres: PostgresServer;
let cluster: KafkaCluster;
let shop: CdcShop;
let kafka: string[];

beforeAll(async () => {
  [postgres, cluster] = await Promise.all([
    PostgresServer.startOwn({ wal_level: 'logical', fsync: 'off', max_slot_wal_keep_size: '1GB' }),
    KafkaCluster.start({ security: 'sasl-ssl' }),
  ]);
  const { authority, admin } = cluster.security;
  const secrets = { SHOP: 'shop', SHOP_PASSWORD: 'right', OPS: admin.username, OPS_PASSWORD: admin.password };
  Object.assign(process.env, { CA: authority.certificate, ...secrets });
  for (const user of ['shop', 'debezium']) await cluster.users.setPassword(user, 'right');
  await cluster.users.allow('shop', ['DESCRIBE', 'DESCRIBE_CONFIGS', 'WRITE'], EVENTS);
  const worker = await ConnectWorker.start(cluster);
  shop = await CdcShop.open({ postgres, cluster, worker, credentials: credentialsOf('SHOP') }, 'shop');
  const file = join(cluster.directory, 'kafka.json');
  await writeFile(
    file,
    JSON.stringify({ securityProfile: 'kafka-sasl-ssl-scram-sha-512-v1', credentials: credentialsOf('OPS') }),
  );
  kafka = ['--kafka-config', file];
}, LONG_MS);
afterAll(async () => {
  await shop?.close();
  await cluster.close();
  await postgres.stop();
});

it("checks Connect's internal topics [D3]", async () => {
  const check = (topics: string) => shop.run('check', ...kafka, '--connect-topics', topics);
  expect(await check('connect-config,connect-offset,connect-status')).toMatchObject({ code: 0 });
  const { code, output } = await check('shop,missing,connect-status');
  expect(code).toBe(1);
  expect(output).toContain('set cleanup.policy=compact; use a config topic with one partition');
  expect(output).toContain('missing does not exist');
  expect((await check('connect-config')).code).toBe(2);
});

it(
  'lets a publisher begin only once it alone has the Write ACL, with SASL for the connector [D4]',
  async () => {
    const connector = Object.entries({
      'bootstrap.servers': cluster.bootstrapServers.join(),
      'security.protocol': 'SASL_SSL',
      'sasl.mechanism': 'SCRAM-SHA-512',
      'sasl.jaas.config':
        'org.apache.kafka.common.security.scram.ScramLoginModule required username="debezium" password="right";',
      'ssl.truststore.location': cluster.security.caFile,
    }).flatMap(([name, value]) => ['--set', `producer.override.${name}=${value}`]);
    const cutover = [...kafka, ...connector, ...PRINCIPALS];
    const waitsFor = async (remedy: string, command: string, ...options: string[]): Promise<void> =>
      expect(await shop.run(command, ...options, '--timeout-ms', '1')).toMatchObject({
        code: 1,
        notes: expect.stringContaining(remedy),
      });
    const misspelled = await shop.run('cutover', ...kafka, '--principals', 'User:shp', 'User:debezium');
    expect(misspelled).toMatchObject({ code: 1, output: expect.stringContaining('User:shp may not write to shop') });
    expect((await shop.run('cutover', ...kafka, '--principals', 'User:shop')).code).toBe(2);

    await shop.write();
    await shop.succeed('cutover', ...cutover, '--until', 'drain');
    await shop.write();
    await waitsFor('revoke Write on shop for User:shop; grant Write on shop for User:debezium', 'cutover', ...cutover);
    await cluster.users.revoke('shop', ['WRITE'], EVENTS);
    await cluster.users.allow('debezium', ['WRITE'], { topic: 'sh', isPrefix: true });
    await waitsFor('(grant Write on __debezium-heartbeat.shop for User:debezium)', 'cutover', ...cutover);
    await cluster.users.allow('debezium', ['WRITE'], { topic: '__debezium-heartbeat.shop' });
    await shop.succeed('cutover', ...cutover);

    await shop.succeed('rollback', ...kafka, '--until', 'stop');
    await shop.write();
    await cluster.users.allow('shop', ['WRITE'], EVENTS);
    await waitsFor('(revoke Write on shop for User:debezium)', 'rollback', ...kafka, ...PRINCIPALS);
    await cluster.users.revoke('debezium', ['WRITE'], { topic: 'sh', isPrefix: true });
    await shop.succeed('rollback', ...kafka, '--acl-statement', 'moved in CHG-1');

    await shop.relayIsIdle();
    expect((await readWithJava(cluster, 'shop')).map(eventIdOf).toSorted()).toEqual(shop.committed.toSorted());
    const audited = `SELECT json_agg(detail -> 'writeAcl' ORDER BY audit_id)
      FROM outbox_cdc_audit WHERE detail ? 'writeAcl'`;
    expect(await shop.value(audited)).toEqual([
      { checked: { relay: 'User:shop', connector: 'User:debezium' }, statement: null },
      { checked: null, statement: 'moved in CHG-1' },
    ]);
  },
  LONG_MS,
);

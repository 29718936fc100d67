import { afterAll, beforeAll, expect, it } from '@jest/globals';
import { Pool } from 'pg';
import { ContractsModule } from '../../src/contracts/index.js';
import { registerSchemas } from '../../src/contracts/registry/index.js';
import { KafkaModule, KafkaPublisher } from '../../src/kafka/index.js';
import {
  migrateOutbox,
  Outbox,
  OutboxModule,
  pgTransaction,
  type OutboxModuleOptions,
} from '../../src/outbox/index.js';
import { SchemaRegistryServer } from '../kafka-cluster/schema-registry.js';
import { encodedOrder, ORDER_DRAFT } from '../support/encoded-contract.js';
import { ORDERS_BINDING } from '../support/order-contract.js';
import { PostgresServer } from '../support/postgres-server.js';
import { consumerApplications, waitUntil } from './support/consumer-applications.js';
import { ConsumerCluster } from './support/consumer-cluster.js';

const kafka = new ConsumerCluster();
const start = consumerApplications();
let server: SchemaRegistryServer;
let postgres: PostgresServer;
beforeAll(async () => {
  postgres = await PostgresServer.start();
  server = await SchemaRegistryServer.start();
});
afterAll(() => Promise.all([server.close(), postgres.stop()]));

it('appends an Avro event while the registry is down, and delivers it through Kafka [S13]', async () => {
  const { cluster, topic } = kafka;
  const [contract, registry, url] = [encodedOrder('AVRO'), { url: server.url }, await postgres.createDatabase()];
  await Promise.all([
    migrateOutbox(url, 'mmmq_outbox'),
    kafka.create(),
    registerSchemas(registry, [contract], () => topic, []),
  ]);
  const binding = { topic, bindingRevision: 'r1', maximumEnvelopeBytes: ORDERS_BINDING.maximumEnvelopeBytes };
  const oneNode = { partitions: 1, minimumReplicationFactor: 1, minimumInSyncReplicas: 1 };
  const imports = [
    ContractsModule.forRoot({ produces: [contract], bindings: [{ ...ORDERS_BINDING, ...binding }], registry }),
    KafkaModule.forRoot({
      clusterId: cluster.clusterId,
      bootstrapServers: cluster.bootstrapServers,
      securityProfile: 'local-plaintext-v1',
      destinations: [{ logicalDestinationId: 'orders', ...binding, ...oneNode }],
    }),
    OutboxModule.forRootAsync({
      inject: [KafkaPublisher],
      useFactory: (publisher: KafkaPublisher): OutboxModuleOptions => ({
        activation: 'ACTIVE',
        database: { connectionString: url },
        publisher,
        relay: { pollIntervalMs: 100 },
        operator: false,
      }),
    }),
  ];
  const { app, received } = await start(kafka.options(), { imports, listensTo: [contract] });
  const pool = new Pool({ connectionString: url });
  const client = await pool.connect();
  try {
    await server.whileFrozen(async () => {
      await client.query('BEGIN');
      await app.get(Outbox).append(pgTransaction(client), ORDER_DRAFT);
      await client.query('COMMIT');
      await waitUntil(async () => (await kafka.read(topic)).length > 0);
    });
    await waitUntil(() => received.length > 0);
    const [row] = (await client.query('SELECT * FROM mmmq_outbox.outbox_event')).rows;
    expect(row).toMatchObject({ envelope_version: 2, envelope_bytes: (await kafka.read(topic))[0]?.value });
    expect(received[0]?.content).toMatchObject({ payload: ORDER_DRAFT.payload, envelopeSha256: row.envelope_sha256 });
  } finally {
    client.release();
    await pool.end();
  }
});

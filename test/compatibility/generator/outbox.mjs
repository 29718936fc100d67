import { createHash } from 'node:crypto';
import { join } from 'node:path';
import { importDist, startApplication, startBroker, storedMessages, until, writeDump, writeJson } from './release.mjs';

export const descriptor = (contractId, logicalDestination, ordering) => {
  const schema = JSON.stringify({
    $schema: 'https://json-schema.org/draft/2020-12/schema',
    $id: `https://contracts.invalid/${contractId}/v1.schema.json`,
    type: 'object',
    additionalProperties: false,
    required: ['note'],
    properties: { note: { type: 'string', maxLength: 200 } },
  });
  return {
    contractId,
    owner: 'shop',
    logicalDestination,
    ordering,
    partitionKeyPolicy: 'AGGREGATE_V1',
    maximumPayloadBytes: 4096,
    maximumEnvelopeBytes: 8192,
    sensitivity: 'INTERNAL',
    producerVersions: [1],
    readerVersions: [1],
    retiredVersions: [],
    sameEventRequeueHorizonMs: 86_400_000,
    versions: [{ payloadVersion: 1, schema, schemaSha256: createHash('sha256').update(schema).digest('hex') }],
  };
};

export async function writeOutbox(url, client) {
  const { ContractsModule, defineContract } = await importDist('contracts/index.js');
  const { migrateOutbox, Outbox, OutboxModule, pgTransaction } = await importDist('outbox/index.js');
  const contracts = [descriptor('order.changed', 'orders', 'AGGREGATE'), descriptor('mail.requested', 'mails', 'NONE')];
  const [ordered, unordered] = contracts.map((contract) => defineContract(contract));
  const bindings = ['orders', 'mails'].map((topic) => {
    return { logicalDestination: topic, topic, maximumEnvelopeBytes: 65_536 };
  });
  const broker = await startBroker([]);
  const start = (relay) =>
    startApplication([
      ContractsModule.forRoot({ bindings }),
      ContractsModule.forFeature([ordered, unordered]),
      OutboxModule.forRoot({
        activation: 'ACTIVE',
        database: { connectionString: url },
        publisher: { broker: broker.url },
        operator: false,
        // The default id has the host name.
        relay: relay && { ...relay, instanceId: 'fixture' },
      }),
    ]);
  await migrateOutbox(url, 'mmmq_outbox', { cdc: true });
  const append = async (app, contract, id, sequence) => {
    const draft = { contract, aggregate: { type: 'order', id, sequence }, correlationId: 'c-1' };
    await client.query('BEGIN');
    await app
      .get(Outbox)
      .append(pgTransaction(client), { ...draft, payload: { note: `${id} ${sequence ?? 'unordered'} é 🚚` } });
    await client.query('COMMIT');
  };
  const isDrained = async () =>
    (await client.query(`SELECT FROM mmmq_outbox.outbox_delivery WHERE state <> 'DELIVERY_RECORDED'`)).rowCount === 0;

  // The first event is delivered before the dump. The others stay pending.
  let app = await start({ pollIntervalMs: 10 });
  await append(app, ordered, 'order-a', 1);
  await until(isDrained);
  await app.close();
  app = await start(false);
  for (const sequence of [1, 2, 3]) {
    await append(app, ordered, 'order-a', sequence + 1);
    await append(app, ordered, 'order-b', sequence);
    await append(app, unordered, `order-${sequence}`);
  }
  await app.close();
  const dumpedAt = new Date();
  writeDump('outbox.sql', url);

  app = await start({ pollIntervalMs: 10 });
  await until(isDrained);
  await app.close();
  await broker.kill();
  const { orders, mails } = await storedMessages(join(broker.cwd, 'data'));
  writeJson('outbox.json', { dumpedAt, contracts, bindings, topics: { orders: orders.slice(1), mails } });
}

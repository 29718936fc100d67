import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it } from '@jest/globals';
import { ContractCatalogue, ContractsModule, EventEncoder, type AnyContract } from '../../src/contracts/index.js';
import { registerSchemas } from '../../src/contracts/registry/index.js';
import { SchemaRegistryServer } from '../kafka-cluster/schema-registry.js';
import { AVRO_FIELDS, avroRecord, encodedOrder, ORDER_DRAFT, protoFile } from '../support/encoded-contract.js';
import { ORDERS_BINDING } from '../support/order-contract.js';
import { mmmq } from '../support/recording-terminal.js';
import { consumerApplications, problemsOf, waitUntil } from './support/consumer-applications.js';
import { ConsumerCluster } from './support/consumer-cluster.js';

const kafka = new ConsumerCluster();
const start = consumerApplications();
let server: SchemaRegistryServer;
beforeAll(async () => void (server = await SchemaRegistryServer.start()));
afterAll(() => server.close());

function compile(contract: AnyContract, timeoutMs?: number): Promise<ContractCatalogue> {
  const bindings = [{ ...ORDERS_BINDING, topic: kafka.topic }];
  return ContractCatalogue.compile({ produces: [contract], bindings, registry: { url: server.url, timeoutMs } });
}

async function register(contract: AnyContract, topic = kafka.topic): Promise<string[]> {
  const problems: { subject: string; pointer: string; rule: string }[] = [];
  await registerSchemas({ url: server.url }, [contract], () => topic, problems);
  return problems.map(({ rule }) => rule);
}

async function encoderOf(contract: AnyContract): Promise<EventEncoder> {
  expect(await register(contract)).toEqual([]);
  return new EventEncoder(await compile(contract));
}

async function foreignId(schemaType: string, schema: string): Promise<string> {
  return String(
    (await server.call('POST', `/subjects/${kafka.topic}-${schemaType}/versions`, { schemaType, schema }))['id'],
  );
}

const imports = (more: object = {}) => [ContractsModule.forRoot({ registry: { url: server.url, ...more } })];
const frame = (id: number | string, hex: string) =>
  Buffer.from(`00${Number(id).toString(16).padStart(8, '0')}${hex}`, 'hex');
const createTopics = () => Promise.all([kafka.create(), kafka.create(kafka.deadLetterTopic)]);
const write = (values: Buffer[], headers: [string, Buffer][] = []) =>
  kafka.write(values.map((value) => ({ key: null, value, headers })));

describe('a schema registry', () => {
  it.each(['AVRO', 'PROTOBUF', 'JSON'] as const)('carries both versions of an event as %s [S1]', async (encoding) => {
    const contract = encodedOrder(encoding);
    const encoder = await encoderOf(contract);
    const payloads = [{ orderId: '주문', quantity: 1, note: '' }, ORDER_DRAFT.payload];
    const events = payloads.map((payload, at) => encoder.encode({ ...ORDER_DRAFT, payload, payloadVersion: at + 1 }));
    await createTopics();
    await write(
      events.map(({ envelope }) => envelope),
      [['contract-id', Buffer.from('order.placed')]],
    );
    const { received } = await start(kafka.options(), { imports: imports(), listensTo: [contract] });
    await kafka.untilCommitted(2);
    expect(await kafka.read(kafka.deadLetterTopic)).toEqual([]);
    expect(received.map(({ content }) => content)).toEqual(
      events.map(({ eventId, envelopeSha256, aggregate }, at) =>
        expect.objectContaining({ eventId, envelopeSha256, aggregate, envelopeVersion: 2, payload: payloads[at] }),
      ),
    );
  });

  it("has bytes that Java reads, and reads Java's [S2]", async () => {
    const avro = (await encoderOf(encodedOrder('AVRO'))).encode(ORDER_DRAFT);
    kafka.topic += '-protobuf';
    const protobuf = (await encoderOf(encodedOrder('PROTOBUF'))).encode(ORDER_DRAFT);
    const longs = [{ name: 'big', type: { type: 'array', items: 'long' } }, AVRO_FIELDS[2] as object];
    const avroId = await foreignId('AVRO', avroRecord(longs));
    const protoId = await foreignId('PROTOBUF', protoFile('uint64 big = 1; bytes raw = 2; int32 item_count = 3;'));
    const [avroText = '', protoText, ...frames] = await server.java(
      ['read', avro.envelope.toString('hex')],
      ['read', protobuf.envelope.toString('hex')],
      ['avro', avroId, '{"big":[-9223372036854775808,9007199254740993,1],"note":null}'],
      ['protobuf', protoId, 'big: 18446744073709551615 raw: "hi"'],
    );
    const { aggregate, payload } = ORDER_DRAFT;
    expect(JSON.parse(avroText)).toMatchObject({ envelopeVersion: 2, eventId: avro.eventId, aggregate, payload });
    expect(protoText).toContain('sequence: 9007199254740991');
    expect(protoText).toContain('payload { order_id: "42" quantity: 2 placed_on: "2026-07-28" }');
    await createTopics();
    await write(frames.map((hex) => Buffer.from(hex, 'hex')));
    const { received } = await start(kafka.options({ format: 'REGISTRY' }), { imports: imports() });
    await kafka.untilCommitted(2);
    expect(received.map(({ content }) => content)).toEqual([
      { big: ['-9223372036854775808', '9007199254740993', '1'], note: null },
      { big: '18446744073709551615', raw: 'aGk=', itemCount: 0 },
    ]);
  });

  it('dead-letters a bad frame, an unknown id and a body that is too large, with the reason [S3]', async () => {
    const id = await foreignId('AVRO', JSON.stringify({ type: 'array', items: 'null' }));
    await createTopics();
    await write([Buffer.from('{"a":1}'), frame(99_999, '00'), frame(id, '80b4891300'), frame(id, '0200')]);
    const { received } = await start(kafka.options({ format: 'REGISTRY' }), { imports: imports() });
    await kafka.untilCommitted(4);
    expect((await kafka.read(kafka.deadLetterTopic)).map(({ headers }) => headers['reason'])).toEqual([
      expect.stringContaining('does not start with a zero byte'),
      expect.stringContaining('has no schema 99999'),
      expect.stringContaining('at most 100000 values'),
    ]);
    expect(received.map(({ content }) => content)).toEqual([[null]]);
  });

  it('stops a partition during an outage, but no encoding, and makes no dead letter [S4]', async () => {
    const contract = encodedOrder('AVRO');
    const encoder = await encoderOf(contract);
    await createTopics();
    const options = kafka.options({ format: 'REGISTRY', retry: { maxElapsedMs: 0 } });
    await server.whileFrozen(async () => {
      await expect(compile(contract, 100)).rejects.toThrow(/schema registry.*no response within 100 ms/);
      await write([encoder.encode(ORDER_DRAFT).envelope]);
      const application = await start(options, { imports: imports({ timeoutMs: 1000 }) });
      await waitUntil(() => problemsOf(application).includes('SCHEMA_REGISTRY_FAILED'));
      expect([application.consumer.status.state, await kafka.committed()]).toEqual(['NOT_READY', 0]);
    });
    await kafka.untilCommitted(1);
    expect(await kafka.read(kafka.deadLetterTopic)).toEqual([]);
  });

  it('is not taken to lack a schema because the URL is wrong [S5]', async () => {
    const { registry } = await ContractCatalogue.compile({ registry: { url: `${server.url}/wrong` } });
    await expect(registry?.decode(frame(1, '00'))).rejects.toThrow(/unexpected HTTP 404/);
  });

  it('fails startup without a registered schema, and rejects an incompatible version [S6]', async () => {
    await expect(compile(encodedOrder('AVRO'))).rejects.toThrow(/mmmq contracts register --topic orders=orders-/);
    const schemas = [avroRecord(AVRO_FIELDS), avroRecord([...AVRO_FIELDS, { name: 'placedOn', type: 'string' }])];
    expect(await register(encodedOrder('AVRO', schemas))).toEqual([expect.stringContaining('is incompatible')]);
  });

  it('is required by a format and by an encoding [S7]', async () => {
    await expect(start(kafka.options({ format: 'REGISTRY' }))).rejects.toThrow(/format.*option registry/);
    await expect(start(kafka.options(), { listensTo: [encodedOrder('AVRO')] })).rejects.toThrow(/encoding.*registry/);
  });

  it('gets its schemas from mmmq contracts register, which can be repeated [S8]', async () => {
    const dir = await mkdtemp(join(tmpdir(), 'mmmq-contracts-'));
    const run = (...args: string[]) => mmmq(['contracts', ...args, '--dir', dir]);
    const registerFiles = () => run('register', '--registry', server.url, '--topic', 'orders=shop');
    const schemaFile = join(dir, 'order.placed/v1.avsc');
    try {
      await run('new', 'order.placed', '--owner', 'orders', '--destination', 'orders');
      const { versions: _versions, ...descriptor } = encodedOrder('AVRO');
      const contract = { ...descriptor, producerVersions: [1], readerVersions: [1] };
      await writeFile(join(dir, 'order.placed/contract.json'), JSON.stringify(contract));
      await writeFile(schemaFile, avroRecord([{ name: 'id', type: 'int' }]));
      await run('generate');
      expect(await registerFiles()).toMatchObject({
        code: 1,
        output: expect.stringContaining('/id: must be an integer'),
      });
      await writeFile(schemaFile, avroRecord([{ name: 'id', type: 'string' }]));
      expect((await run('generate')).output).toContain('was published and must not change');
      await run('generate', '--replace', 'order.placed@1');
      const first = await registerFiles();
      expect(first).toMatchObject({ code: 0, output: expect.stringContaining('in shop-shop.OrderPlacedEnvelope') });
      expect(await registerFiles()).toEqual(first);
      expect(await server.call('GET', '/config/shop-shop.OrderPlacedEnvelope')).toEqual({
        compatibilityLevel: 'BACKWARD_TRANSITIVE',
      });
    } finally {
      await rm(dir, { recursive: true });
    }
  });
});

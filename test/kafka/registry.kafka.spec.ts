import { readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it } from '@jest/globals';
import { REPLAY_SOURCE, type ReplaySource } from '../../src/common/inbound/index.js';
import type { InboundMessage } from '../../src/consumer/index.js';
import {
  ContractCatalogue,
  ContractsModule,
  EventEncoder,
  type AnyContract,
  type ReadEvent,
} from '../../src/contracts/index.js';
import { registerSchemas } from '../../src/contracts/registry/index.js';
import type { TransactionContext } from '../../src/kafka-consumer/index.js';
import { readWithJava } from '../kafka-cluster/index.js';
import { SchemaRegistryServer } from '../kafka-cluster/schema-registry.js';
import { firstExample } from '../package/guide-examples.js';
import { AVRO_FIELDS, avroRecord, encodedOrder, ORDER_DRAFT, protoFile } from '../support/encoded-contract.js';
import { ORDERS_BINDING, orderPlaced } from '../support/order-contract.js';
import { mmmq } from '../support/recording-terminal.js';
import { selfSigned } from '../support/self-signed.js';
import { temporaryDirectories } from '../support/temporary-directory.js';
import { consumerApplications, problemsOf, waitUntil } from './support/consumer-applications.js';
import { ConsumerCluster } from './support/consumer-cluster.js';

const kafka = new ConsumerCluster();
const start = consumerApplications();
const newDirectory = temporaryDirectories();
let server: SchemaRegistryServer;
beforeAll(async () => void (server = await SchemaRegistryServer.start()), 600_000);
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

async function foreignId(schemaType: string, schema: string, name = schemaType, more: object = {}): Promise<string> {
  const path = `/subjects/${kafka.topic}-${name}/versions`;
  return String((await server.call('POST', path, { schemaType, schema, ...more }))['id']);
}

async function decoderOf(options: object = {}) {
  const { registry } = await ContractCatalogue.compile({ registry: { url: server.url, ...options } });
  return async (id: string, hex: string) => {
    const result = await registry?.decode(frame(id, hex));
    return result !== undefined && 'json' in result ? String(result.json) : result?.problem;
  };
}

const imports = (more: object = {}) => [ContractsModule.forRoot({ registry: { url: server.url, ...more } })];
const frame = (id: number | string, hex: string) =>
  Buffer.from(`00${Number(id).toString(16).padStart(8, '0')}${hex}`, 'hex');
const createTopics = () => Promise.all([kafka.create(), kafka.create(kafka.deadLetterTopic)]);
const write = (values: Buffer[], headers: [string, Buffer][] = []) =>
  kafka.write(values.map((value) => ({ key: null, value, headers })));

const ORDER_HEADERS: [string, Buffer][] = [['contract-id', Buffer.from('order.placed')]];
const reasons = async () => (await kafka.read(kafka.deadLetterTopic)).map(({ headers }) => headers['reason']);

describe('a schema registry', () => {
  it.each(['AVRO', 'PROTOBUF', 'JSON'] as const)('carries both versions of an event as %s [S1]', async (encoding) => {
    const contract = encodedOrder(encoding);
    const encoder = await encoderOf(contract);
    const payloads = [{ orderId: '주문', quantity: 1, note: '' }, ORDER_DRAFT.payload];
    const events = payloads.map((payload, at) => encoder.encode({ ...ORDER_DRAFT, payload, payloadVersion: at + 1 }));
    await createTopics();
    await write(
      events.map(({ envelope }) => envelope),
      ORDER_HEADERS,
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
    expect(await reasons()).toEqual([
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
    const dir = await newDirectory();
    const run = (...args: string[]) => mmmq(['contracts', ...args, '--dir', dir]);
    const registerFiles = () => run('register', '--registry', server.url, '--topic', 'orders=shop');
    const schemaFile = join(dir, 'order.placed/v1.avsc');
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
  });

  it("registers the guide's schema with its commands [S14]", async () => {
    const [page, dir] = ['docs/guides/schema-registry.md', await newDirectory()];
    const lines = (await firstExample(page, 'sh')).split('\n').filter((line) => line.startsWith('npx mmmq '));
    await mmmq(['contracts', 'new', 'order.placed', '--owner', 'orders', '--destination', 'orders', '--dir', dir]);
    const contractFile = join(dir, 'order.placed/contract.json');
    const descriptor: object = JSON.parse(await readFile(contractFile, 'utf8'));
    await writeFile(contractFile, JSON.stringify({ ...descriptor, encoding: 'AVRO' }));
    await writeFile(join(dir, 'order.placed/v1.avsc'), await firstExample(page, 'json'));
    for (const line of lines) {
      const words = line.replace(/http:\S+/, server.url).split(' ');
      expect(await mmmq([...words.slice(2), '--dir', dir])).toMatchObject({ code: 0 });
    }
    expect(await server.call('GET', '/subjects')).toContain('shop.orders-shop.OrderPlacedEnvelope');
  });

  it.each(['AVRO', 'PROTOBUF'] as const)(
    'serves a reader from before the encoding %s, which dead-letters a newer version [S15]',
    async (encoding) => {
      const encoder = await encoderOf(encodedOrder(encoding));
      const first = { ...ORDER_DRAFT, payloadVersion: 1, payload: { orderId: '42', quantity: 1 } };
      const plain = await ContractCatalogue.compile({ produces: [orderPlaced()], bindings: [ORDERS_BINDING] });
      const events = [new EventEncoder(plain).encode(first), encoder.encode(first), encoder.encode(ORDER_DRAFT)];
      await createTopics();
      await write(
        events.map(({ envelope }) => envelope),
        ORDER_HEADERS,
      );
      const old = orderPlaced({
        producerVersions: [1],
        readerVersions: [1],
        versions: orderPlaced().versions.slice(0, 1),
      });
      const { received } = await start(kafka.options(), { imports: imports(), listensTo: [old] });
      await kafka.untilCommitted(3);
      expect(received).toMatchObject(
        [1, 2].map((envelopeVersion) => ({ content: { envelopeVersion, payload: first.payload } })),
      );
      expect(await reasons()).toEqual([expect.stringContaining('FUTURE_VERSION')]);
    },
  );

  it('fails startup and dead-letters records after a subject is deleted [S16]', async () => {
    const schemas = [1, 2].map(() => avroRecord([...AVRO_FIELDS, { name: 'placedOn', type: 'string' }], 'Deleted'));
    const contract = encodedOrder('AVRO', schemas);
    const encoder = await encoderOf(contract);
    await server.call('DELETE', `/subjects/${kafka.topic}-shop.DeletedEnvelope`);
    await expect(compile(contract)).rejects.toThrow(/must be in the schema registry/);
    await createTopics();
    await write([encoder.encode(ORDER_DRAFT).envelope], ORDER_HEADERS);
    const { received } = await start(kafka.options(), { imports: imports(), listensTo: [contract] });
    await kafka.untilCommitted(1);
    expect([received, await reasons()]).toEqual([[], [expect.stringMatching(/has no schema \d+/)]]);
  });

  it('is asked again only for the schema that was used least recently [S17]', async () => {
    const idOf = (name: string) => foreignId('AVRO', avroRecord([{ name, type: 'int' }]), name);
    const [a, b, c] = [await idOf('a'), await idOf('b'), await idOf('c')];
    const decode = await decoderOf({ maxCachedSchemas: 2, timeoutMs: 5000 });
    for (const id of [a, b, a, c]) await decode(id, '02');
    await server.whileFrozen(async () => {
      expect([await decode(a, '02'), await decode(c, '02')]).toEqual(['{"a":1}', '{"c":1}']);
      await expect(decode(b, '02')).rejects.toThrow('no response');
    });
    expect(await decode(b, '02')).toBe('{"b":1}');
  });

  it('needs the right CA and password, and a partition continues when the password is rotated [S18]', async () => {
    const [id, certificate] = [await foreignId('AVRO', '"int"'), selfSigned('registry')];
    const url = await server.secured(certificate, `Basic ${btoa('shop:right')}`);
    let password = 'wrong';
    const options = { url, tls: { ca: certificate.cert }, credentials: () => ({ username: 'shop', password }) };
    const distrusting = await decoderOf({ ...options, tls: { ca: selfSigned('other').cert } });
    await expect(distrusting(id, '02')).rejects.toThrow(/self-signed certificate/);
    await createTopics();
    await write([frame(id, '02')]);
    const application = await start(kafka.options({ format: 'REGISTRY' }), { imports: imports(options) });
    await waitUntil(() => problemsOf(application).includes('SCHEMA_REGISTRY_FAILED'));
    const shown = JSON.stringify([application.consumer.status, application.log]);
    expect(shown).toContain('HTTP 401; check the credentials');
    expect(shown).not.toContain(btoa('shop:wrong'));
    password = 'right';
    await kafka.untilCommitted(1);
    expect([application.received.map(({ content }) => content), await reasons()]).toEqual([[1], []]);
  });

  it('tells a schema with references from an invalid one [S19]', async () => {
    await foreignId('AVRO', avroRecord([], 'Part'), 'part');
    const references = [{ name: 'shop.Part', subject: `${kafka.topic}-part`, version: 1 }];
    const referring = await foreignId('AVRO', avroRecord([{ name: 'a', type: 'shop.Part' }]), 'whole', { references });
    const invalid = await foreignId('PROTOBUF', protoFile('Missing a = 1;'));
    const decode = await decoderOf();
    expect(await decode(referring, '')).toMatch(/schema references are not supported: .*shop\.Part/);
    expect(await decode(invalid, '00')).toMatch(/it is not valid PROTOBUF: .*Missing/);
  });

  it('is asked again by a replay after a failure [S20]', async () => {
    await createTopics();
    await write([frame(await foreignId('AVRO', '"int"'), '02')]);
    const tokens = ['not valid', 'valid'];
    const { app } = await start(kafka.options({ format: 'REGISTRY', startAt: 'LATEST' }), {
      imports: imports({ credentials: () => ({ token: tokens.shift() }) }),
    });
    const source = app.get<ReplaySource<InboundMessage>>(REPLAY_SOURCE);
    const scope = { subscription: kafka.id, source: 'TOPIC' } as const;
    const contents: string[] = [];
    for await (const { message } of source.read(scope, new AbortController().signal))
      contents.push(String(message?.content));
    expect([contents, tokens]).toEqual([['1'], []]);
  });

  it.each(['AVRO', 'PROTOBUF'] as const)(
    'carries %s states and tombstones into and out of transactions [X19]',
    async (encoding) => {
      const compaction = { minimumLagMs: 3_600_000, minimumDeleteRetentionMs: 1000 };
      const contract = orderPlaced({ ...encodedOrder(encoding), compaction });
      const [output, copy] = [`${kafka.topic}.out`, `${kafka.topic}.copy`];
      const config = { 'cleanup.policy': 'compact', 'min.compaction.lag.ms': '3600000' };
      await Promise.all([kafka.create(), kafka.create(output, { config }), kafka.create(copy, { config })]);
      await kafka.write(['1', '2', {}, '3']);
      const stage = async (
        topic: string,
        to: string,
        listensTo: string | AnyContract,
        handle: (content: never) => number | null,
      ) => {
        expect(await register(contract, to)).toEqual([]);
        const subscription = { id: to, topic, transaction: { outputs: ['orders'] }, maxUncommitted: 3 };
        const bindings = [{ ...ORDERS_BINDING, topic: to }];
        return await start(kafka.options({ ...subscription, tombstones: 'DELIVER', retry: { initialDelayMs: 1 } }), {
          imports: [ContractsModule.forRoot({ produces: [contract], bindings, registry: { url: server.url } })],
          listensTo: [listensTo],
          handle(content, context) {
            const { emit, offset, attempt } = context as TransactionContext;
            const quantity = handle(content);
            const state = quantity === null ? { tombstone: true } : { payload: { ...ORDER_DRAFT.payload, quantity } };
            emit({
              contract,
              aggregate: { type: 'order', id: '42', sequence: offset + 1 },
              correlationId: 'c',
              ...state,
            });
            if (attempt === 1) throw new Error('not yet');
          },
        });
      };
      await stage(kafka.topic, output, kafka.topic, (quantity: number | null) => quantity);
      await stage(
        output,
        copy,
        contract,
        ({ payload }: ReadEvent) => (payload as { quantity: number } | null)?.quantity ?? null,
      );
      const reader = { id: `${kafka.id}-reader`, topic: copy, tombstones: 'DELIVER' } as const;
      const { received } = await start(kafka.options(reader), { imports: imports(), listensTo: [contract] });
      await waitUntil(() => received.length >= 4);
      expect(received.map(({ content }) => content)).toMatchObject([
        { envelopeVersion: 2, payload: { quantity: 1 } },
        { envelopeVersion: 2, payload: { quantity: 2 } },
        { tombstone: true, payload: null },
        { envelopeVersion: 2, payload: { quantity: 3 } },
      ]);
      const records = await readWithJava(kafka.cluster, copy, 'read_committed');
      expect(records.map(({ value }) => value?.[0] ?? null)).toEqual([0, 0, null, 0]);
      expect(new Set(records.map(({ key }) => String(key))).size).toBe(1);
    },
  );
});

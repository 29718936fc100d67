import { readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { inspect } from 'node:util';
import { afterAll, beforeAll, describe, expect, it } from '@jest/globals';
import { REPLAY_SOURCE, type ReplaySource } from '../../src/foundation/common/inbound/index.js';
import type { InboundMessage } from '../../src/clients/consumer/index.js';
import {
  ContractCatalogue,
  ContractsModule,
  EventEncoder,
  type AnyContract,
  type ReadEvent,
} from '../../src/foundation/contracts/index.js';
import { registerSchemas } from '../../src/foundation/contracts/registry/index.js';
import type { TransactionContext } from '../../src/kafka/consumer/index.js';
import { readWithJava } from '../kafka-cluster/index.js';
import { SchemaRegistryServer } from '../kafka-cluster/schema-registry.js';
import { firstExample } from '../package/guide-examples.js';
import { AVRO_FIELDS, avroRecord, encodedOrder, ORDER_DRAFT, protoFile } from '../support/encoded-contract.js';
import { ORDERS_BINDING, orderPlaced } from '../support/order-contract.js';
import { mmmq } from '../support/recording-terminal.js';
import { selfSigned } from '../support/self-signed.js';
import { temporaryDirectories } from '../support/temporary-directory.js';
import { consumerApplications, problemsOf, waitUntil } from './support/consumer-applications.js';
import { ConsumerKafka } from './support/consumer-cluster.js';

const kafka = new ConsumerKafka();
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

const SCHEMA_HEADER = '__value_schema_id';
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
    const cloud = [
      'register',
      '--registry',
      await server.likeConfluentCloud({ a: 'b=c' }, {}),
      '--topic',
      'orders=shop',
    ];
    expect(await run(...cloud, '--header', 'a=b=c')).toEqual(first);
    expect(await run(...cloud)).toMatchObject({ notes: expect.stringContaining('HTTP 401') });
    expect(await server.call('GET', '/config/shop-shop.OrderPlacedEnvelope')).toEqual({
      compatibilityLevel: 'BACKWARD_TRANSITIVE',
    });
  });

  it("registers the guide's schema with its commands [S14]", async () => {
    const [page, dir] = ['docs/outbox/schema-registry.md', await newDirectory()];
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
    // After the first deletion, the registry still serves the schema by its id.
    for (const query of ['', '?permanent=true'])
      await server.call('DELETE', `/subjects/${kafka.topic}-shop.DeletedEnvelope${query}`);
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

  it('resolves references, and names the cause of an unusable schema [S19]', async () => {
    const to = (name: string, subject: string) => ({ name, subject: `${kafka.topic}-${subject}`, version: 1 });
    const record = (name: string, ...types: string[]) =>
      avroRecord(
        types.map((type, at) => ({ name: `f${at}`, type })),
        name,
      );
    await foreignId('AVRO', record('Leaf', 'int'), 'leaf');
    await foreignId('AVRO', record('Part', 'shop.Leaf'), 'part', { references: [to('shop.Leaf', 'leaf')] });
    const references = [to('shop.Part', 'part'), to('shop.Leaf', 'leaf')];
    const avro = await foreignId('AVRO', record('Whole', 'shop.Part', 'Leaf'), 'whole', { references });
    await foreignId('PROTOBUF', 'syntax = "proto3"; package shop; message Part { int32 a = 1; }', 'file');
    const proto = await foreignId(
      'PROTOBUF',
      'syntax = "proto3"; package shop; import "part.proto"; message Whole { Part part = 1; }',
      'importing',
      { references: [to('part.proto', 'file')] },
    );
    const invalid = await foreignId('PROTOBUF', protoFile('Missing a = 1;'));
    const options = { references: [to('options.proto', 'PROTOBUF')] };
    const withOptions = 'syntax = "proto3"; import "options.proto"; message A { int32 a = 1; }';
    const independent = await foreignId('PROTOBUF', withOptions, 'independent', options);
    const decode = await decoderOf();
    expect(await decode(independent, '000801')).toBe('{"a":1}');
    expect(await decode(avro, '0204')).toBe('{"f0":{"f0":{"f0":1}},"f1":{"f0":2}}');
    expect(await decode(proto, '000a020801')).toBe('{"part":{"a":1}}');
    expect(await decode(invalid, '00')).toMatch(/it is not valid PROTOBUF: .*Missing/);
    const url = await server.withoutSubject(`${kafka.topic}-file`);
    expect(await (await decoderOf({ url }))(proto, '00')).toMatch(/the subject \S+-file, which is missing/);
  });

  it("gives the listener each record's type name and schema id [S22]", async () => {
    const events = ['Paid', 'Cancelled'].map((name) => avroRecord([{ name: 'id', type: 'string' }], name));
    const avro = await foreignId('AVRO', `[${events.join()}]`);
    const proto = await foreignId('PROTOBUF', `${protoFile('string id = 1;')}message Cancelled { string id = 1; }`);
    await createTopics();
    await write([frame(avro, '000237'), frame(avro, '020237'), frame(proto, '000a0137'), frame(proto, '02020a0137')]);
    const { received } = await start(kafka.options({ format: 'REGISTRY' }), { imports: imports() });
    await kafka.untilCommitted(4);
    expect(received.map(({ content, context }) => [content, context.schema])).toEqual(
      [
        [avro, 'shop.Paid'],
        [avro, 'shop.Cancelled'],
        [proto, 'shop.OrderPlaced'],
        [proto, 'shop.Cancelled'],
      ].map(([id, typeName]) => [{ id: '7' }, { id: Number(id), typeName }]),
    );
  });

  it('takes the schema from the header __value_schema_id, and sends extra headers [S23]', async () => {
    const other = await foreignId('AVRO', '"int"', 'other');
    const bytes = await foreignId('AVRO', '"bytes"');
    const proto = await foreignId('PROTOBUF', `${protoFile('')}message Second { int32 a = 1; }`);
    const guid = '0f1e2d3c-4b5a-6978-8796-a5b4c3d2e1f0';
    const byGuid = (hex: string) => Buffer.from(`01${guid.replaceAll('-', '')}${hex}`, 'hex');
    const headers = { 'target-sr-cluster': 'lsrc-1' };
    const url = await server.likeConfluentCloud(headers, { [guid]: proto });
    const lookalike = frame(other, '02');
    await createTopics();
    await write([lookalike], [[SCHEMA_HEADER, frame(bytes, '')]]);
    await write([Buffer.of(8, 1)], [[SCHEMA_HEADER, byGuid('0202')]]);
    await write([byGuid('02020802')]);
    await write([lookalike], [[SCHEMA_HEADER, Buffer.from('7')]]);
    await write([lookalike], [[SCHEMA_HEADER, Buffer.alloc(17, 1)]]);
    const { received } = await start(kafka.options({ format: 'REGISTRY', headers: [] }), {
      imports: imports({ url, headers }),
    });
    await kafka.untilCommitted(5);
    expect(received.map(({ content, context }) => [content, context.schema])).toEqual([
      [lookalike.toString('base64'), { id: Number(bytes), typeName: 'bytes' }],
      ...[1, 2].map((a) => [{ a }, { guid, typeName: 'shop.Second' }]),
    ]);
    expect(await reasons()).toEqual([
      expect.stringContaining(`the header ${SCHEMA_HEADER} is not`),
      expect.stringContaining('has no schema 01010101-'),
    ]);
    // A replay needs the header, although the option `headers` does not list it.
    const [deadLetter] = await readWithJava(kafka.cluster, kafka.deadLetterTopic, 'read_committed');
    expect(inspect(deadLetter?.headers)).toContain(SCHEMA_HEADER);
  });

  it('does not stop a partition for a GUID if it has none [S24]', async () => {
    const { registry } = await ContractCatalogue.compile({ registry: { url: server.url } });
    expect(await registry?.decode(Buffer.alloc(18, 1))).toEqual({ problem: expect.stringContaining('has no schema') });
  });

  it('is named in the dead letter of a record with a schema header, if the format is missing [S25]', async () => {
    await createTopics();
    await write([Buffer.of(2)], [[SCHEMA_HEADER, frame(1, '')]]);
    await start(kafka.options(), { imports: imports() });
    await kafka.untilCommitted(1);
    expect(await reasons()).toEqual([expect.stringContaining("set format: 'REGISTRY'")]);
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

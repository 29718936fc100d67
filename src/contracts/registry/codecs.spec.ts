import { describe, expect, it } from '@jest/globals';
import { avroRecord, encodedOrder, protoFile } from '../../../test/support/encoded-contract.js';
import { ORDERS_BINDING } from '../../../test/support/order-contract.js';
import { ContractCatalogue } from '../contract.catalogue.js';
import type { Encoding } from '../contract.js';
import { codecOf } from './codecs.js';
import { registrySettings } from './registry.options.js';

const HEAD = {
  envelopeVersion: 2,
  eventId: 'e-1',
  contractId: 'order.placed',
  payloadVersion: 1,
  logicalDestination: 'orders',
  aggregate: { type: 'order', id: '42', sequence: 0, eventIndex: 0 },
  occurredAt: '2026-07-28T05:10:30.123Z',
  correlationId: 'c-1',
};
const SCHEMAS = {
  AVRO: avroRecord([
    { name: 'big', type: 'long' },
    { name: 'ratio', type: 'float' },
    { name: 'raw', type: 'bytes' },
    { name: 'state', type: { type: 'enum', name: 'State', symbols: ['OPEN', 'PAID'] } },
    { name: 'tags', type: { type: 'array', items: 'string' } },
    { name: 'counts', type: { type: 'map', values: 'int' } },
    { name: 'note', type: ['null', 'string'], default: null },
  ]),
  PROTOBUF: protoFile(`enum State { OPEN = 0; PAID = 1; } int64 big = 1; float ratio = 2; bytes raw = 3;
    State state = 4; repeated string tags = 5; map<string, int32> counts = 6; optional string note = 7;`),
};
const FULL = { big: -(2 ** 53) + 1, ratio: 0.5, raw: 'aGk=', state: 'PAID', tags: ['a'], counts: { a: -1 }, note: '' };
const EMPTY = { big: 0, ratio: 0, raw: '', state: 'OPEN', tags: [], counts: {} };

describe.each(['AVRO', 'PROTOBUF'] as const)('the %s codec', (encoding) => {
  const open = async () => {
    const codec = await codecOf(encoding);
    const schema = codec.wrap(SCHEMAS[encoding], 'order.placed');
    return {
      write: (payload: object) => Buffer.from(schema.write({ ...HEAD, payload })),
      read: codec.readerOf(schema.text),
    };
  };

  it('reads what it wrote [S9]', async () => {
    const { write, read } = await open();
    for (const payload of [FULL, EMPTY])
      expect(JSON.parse(read(write(payload)).toString())).toEqual({ ...HEAD, payload });
  });

  it('refuses a payload that a reader would get changed [S10]', async () => {
    const { write } = await open();
    const { tags: _tags, ...withoutTags } = FULL;
    const changes = { ratio: 0.1, raw: 'aGk', state: 'LOST', note: null, big: 1.5, other: 1 };
    for (const [name, value] of Object.entries(changes))
      expect(() => write({ ...FULL, [name]: value })).toThrow(expect.objectContaining({ pointer: `/payload/${name}` }));
    expect(() => write(withoutTags)).toThrow('is required');
  });

  it('rejects a body that is cut off', async () => {
    const { write, read } = await open();
    expect(() => read(write(FULL).subarray(0, -1))).toThrow(/must (not end inside|match its schema)/);
  });
});

describe('decoding', () => {
  it.each<[string, Encoding, string, string, RegExp]>([
    [
      '20 million elements in five bytes [S11]',
      'AVRO',
      '{"type":"array","items":"null"}',
      '80b4891300',
      /100000 values/,
    ],
    ['endless nesting', 'AVRO', avroRecord([{ name: 'a', type: 'OrderPlaced' }]), '', /32 levels/],
    ['trailing bytes', 'AVRO', '"int"', '0202', /no bytes after/],
    ['malformed UTF-8', 'AVRO', '"string"', '02ff', /UTF-8/],
    ['an unknown message', 'PROTOBUF', protoFile(''), '0202', /indexes of a message/],
    [
      'too many messages',
      'PROTOBUF',
      protoFile('repeated OrderPlaced a = 1;'),
      `00${'0a00'.repeat(310_000)}`,
      /100000 values/,
    ],
  ])('rejects %s', async (_what, encoding, schema, hex, rule) => {
    const read = (await codecOf(encoding)).readerOf(schema);
    expect(() => read(Buffer.from(hex, 'hex'))).toThrow(rule);
  });
});

describe('the registry options', () => {
  it('keep credentials out of plaintext and out of messages [S12]', () => {
    const credentials = { username: 'shop', password: 'secret' };
    expect(() => registrySettings({ url: 'http://schemas.invalid', credentials })).toThrow(/credentials.*plaintext/);
    expect(() => registrySettings({ url: 'https://shop:secret@schemas.invalid' })).toThrow(/^(?!.*secret).*url/);
  });

  it('are required to emit a contract with an encoding', async () => {
    const options = { produces: [encodedOrder('AVRO')], bindings: [ORDERS_BINDING] };
    await expect(ContractCatalogue.compile(options)).rejects.toThrow(/encoding: needs the option registry/);
  });
});

import { createHash } from 'node:crypto';
import { mkdir, readdir, readFile, rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { describe, expect, it } from '@jest/globals';
import ts from 'typescript';
import { mmmq, type CommandEnd } from '../../../test/support/recording-terminal.js';
import { snapshot, temporaryDirectories } from '../../../test/support/temporary-directory.js';

const newDirectory = temporaryDirectories();
const NEW = ['contracts', 'new', 'order.placed', '--owner', 'orders', '--destination', 'orders'];

interface Schema {
  $id: string;
  required: string[];
  properties: Record<string, unknown>;
}

/** Creates a directory with one contract, and helpers that run commands on it. */
async function contracts(): Promise<{
  dir: string;
  run: (...args: string[]) => Promise<CommandEnd>;
  check: () => Promise<CommandEnd>;
}> {
  const dir = join(await newDirectory(), 'a/contracts');
  expect((await mmmq([...NEW, '--dir', dir])).code).toBe(0);
  const run = (command: string, ...args: string[]): Promise<CommandEnd> =>
    mmmq(['contracts', command, ...args, '--dir', dir]);
  return { dir, run, check: () => run('check') };
}

async function change<T>(path: string, how: (content: T) => void): Promise<void> {
  const content = JSON.parse(await readFile(path, 'utf8')) as T;
  how(content);
  await writeFile(path, `${JSON.stringify(content, null, 2)}\n`);
}

/** Adds version 2, which requires a currency. */
async function addSecondVersion(dir: string): Promise<void> {
  const folder = join(dir, 'order.placed');
  const schema = JSON.parse(await readFile(join(folder, 'v1.schema.json'), 'utf8')) as Schema;
  schema.$id = schema.$id.replace('v1', 'v2');
  schema.required.push('currency');
  schema.properties['currency'] = { $ref: '#/$defs/currency' };
  schema.properties['card'] = {
    title: 'Card',
    type: 'object',
    additionalProperties: false,
    properties: { number: { type: 'string', maxLength: 19 } },
  };
  await writeFile(
    join(folder, 'v2.schema.json'),
    JSON.stringify({
      ...schema,
      $defs: { currency: { type: 'string', maxLength: 3, pattern: '^[A-Z]{3}$', description: 'a `code` \\ ${x}' } },
    }),
  );
  await mkdir(join(folder, 'golden/v2'), { recursive: true });
  await writeFile(join(folder, 'golden/v2/euro.json'), '{"id":"1","currency":"EUR"}');
  await change<{ producerVersions: number[]; readerVersions: number[] }>(
    join(folder, 'contract.json'),
    (descriptor) => {
      descriptor.producerVersions = [1, 2];
      descriptor.readerVersions = [1, 2];
    },
  );
}

describe('mmmq contracts', () => {
  it('creates a contract that passes the check, and rejects a duplicate', async () => {
    const { dir, check } = await contracts();
    expect(await check()).toEqual({
      code: 0,
      notes: '',
      output: `${dir}: 1 contract(s), 1 schema(s), 3 golden document(s)\nNo problems found.\n`,
    });
    expect(await mmmq([...NEW, '--dir', dir])).toMatchObject({
      code: 2,
      notes: expect.stringMatching(/order.placed already exists/),
    });
    expect(await mmmq(['contracts', 'new', '../x', '--owner', 'o', '--destination', 'd', '--dir', dir])).toMatchObject({
      code: 2,
      notes: expect.stringMatching(/contract id \.\.\/x: must be words/),
    });
    expect(
      await mmmq([
        'contracts',
        'new',
        'order.paid',
        '--owner',
        'o',
        '--destination',
        'orders',
        '--ordering',
        'NONE',
        '--id-base',
        'https://contracts.example.com/',
        '--dir',
        dir,
      ]),
    ).toMatchObject({ code: 0 });
    expect(JSON.parse(await readFile(join(dir, 'order.paid/v1.schema.json'), 'utf8'))).toMatchObject({
      $id: 'https://contracts.example.com/order.paid/v1.schema.json',
    });
    expect(await check()).toMatchObject({ code: 0 });
    await rm(join(dir, 'order.paid'), { recursive: true });
    expect((await check()).output).toMatch(/order.paid\/v1.schema.json: was published but is missing: restore it/);
  });

  it('generates the types and schemas of both versions after a second version is added', async () => {
    const { dir, run, check } = await contracts();
    await addSecondVersion(dir);
    expect((await check()).output).toMatch(
      /contract.ts: is out of date: run "mmmq contracts generate[^"]*"\n- manifest.json: is out of date/,
    );
    expect(await run('generate')).toMatchObject({
      code: 0,
      output: expect.stringMatching(/written: .*contract.ts\nwritten: .*manifest.json/),
    });
    expect(await run('generate')).toMatchObject({ code: 0, output: 'Everything is up to date.\n' });
    expect(await check()).toMatchObject({ code: 0 });
    const source = await readFile(join(dir, 'order.placed/contract.ts'), 'utf8');
    expect(source).toMatch(/card\?: OrderPlacedV2Card;[^]*export interface OrderPlacedV2Card \{/);
    expect(source).toMatch(/export interface OrderPlacedV1 \{\n {2}id: string;\n\}/);
    expect(source).toMatch(/export type OrderPlaced = Contract<OrderPlacedPayloads, 2>;/);
    const { outputText } = ts.transpileModule(source.replace("'mmmq/contracts'", "'none'"), {
      compilerOptions: { module: ts.ModuleKind.CommonJS },
    });
    const loaded: { exports: Record<string, { versions: { schema: string }[] }> } = { exports: {} };
    new Function('exports', 'require', outputText)(loaded.exports, () => ({
      defineContract: (contract: unknown) => contract,
    }));
    const schemas = loaded.exports['orderPlaced']?.versions.map(({ schema }) => schema);
    expect(schemas).toEqual(
      await Promise.all([1, 2].map((version) => readFile(join(dir, `order.placed/v${version}.schema.json`), 'utf8'))),
    );
  });

  it('rejects a change to a published schema unless --replace is given [C33]', async () => {
    const { dir, run, check } = await contracts();
    await change<Schema>(
      join(dir, 'order.placed/v1.schema.json'),
      ({ properties }) => (properties['note'] = { type: 'string', maxLength: 5 }),
    );
    const before = await snapshot(dir);
    for (const result of [await check(), await run('generate')]) {
      expect(result.code).toBe(1);
      expect(result.output).toMatch(
        new RegExp(
          'v1.schema.json: was published and must not change: restore it[^]*' +
            'not in use anywhere yet, run "mmmq contracts generate --replace order.placed@1 --dir ',
        ),
      );
    }
    expect(await snapshot(dir)).toEqual(before);
    expect(await run('generate', '--replace', 'order.placed@1')).toMatchObject({ code: 0 });
    expect(await check()).toMatchObject({ code: 0 });
    expect(await run('generate', '--replace', 'order.placed@7')).toMatchObject({ code: 1 });
    expect(await run('generate', '--replace', 'order.placed')).toMatchObject({ code: 2 });
  });

  it('validates the golden documents of all versions, including retired ones [C50]', async () => {
    const { dir, run, check } = await contracts();
    await addSecondVersion(dir);
    await change<Record<string, unknown>>(join(dir, 'order.placed/contract.json'), (descriptor) => {
      descriptor['producerVersions'] = [2];
      descriptor['readerVersions'] = [2];
      descriptor['retiredVersions'] = [{ payloadVersion: 1, evidence: 'purged from topic, dead letters and archive' }];
    });
    expect((await run('generate')).code).toBe(0);
    expect(await check()).toMatchObject({ code: 0 });
    await writeFile(join(dir, 'order.placed/golden/v1/broken.json'), '{"id":5}');
    await writeFile(join(dir, 'order.placed/golden/v2/twice.json'), '{"id":"1","id":"1","currency":"EUR"}');
    await writeFile(join(dir, 'order.placed/golden/v2/x.envelope.json'), '{"envelopeVersion":1}');
    await mkdir(join(dir, 'order.placed/golden/v2/invalid'));
    await writeFile(join(dir, 'order.placed/golden/v2/invalid/fine.json'), '{"id":"1","currency":"EUR"}');
    const { code, output } = await check();
    expect(code).toBe(1);
    expect(output).toMatch(/v1\/broken.json: at \/id: must be string/);
    expect(output).toMatch(/v2\/twice.json: at \/id: must be unique/);
    expect(output).toMatch(/v2\/x.envelope.json: ENVELOPE at \/: must have required property/);
    expect(output).toMatch(/invalid\/fine.json: is under invalid\/ and must be rejected, but it is accepted/);
    expect(output).toMatch(/4 finding\(s\)\.\n$/);
    await rm(join(dir, 'order.placed/golden/v2'), { recursive: true });
    expect((await check()).output).toMatch(/v2.schema.json: must have a golden document/);
  });

  it('reports invalid descriptors, schemas and limits, and stray files', async () => {
    const { dir, run, check } = await contracts();
    const folder = join(dir, 'order.placed');
    await writeFile(join(folder, 'v01.schema.json'), '{}');
    await change<Record<string, unknown>>(join(folder, 'contract.json'), (descriptor) => {
      descriptor['ordering'] = 'SOMETIMES';
      descriptor['contractId'] = 'order.other';
    });
    const { output } = await check();
    expect(output).toMatch(/v01.schema.json: is not a contract file/);
    expect(output).toMatch(/contract.json at \/contractId: must be the name of its folder, order.placed/);
    expect(output).toMatch(/order.other at \/ordering: must be one of AGGREGATE, NONE/);
    await rm(join(folder, 'v01.schema.json'));
    await change<Record<string, unknown>>(join(folder, 'contract.json'), (descriptor) => {
      descriptor['ordering'] = 'AGGREGATE';
      descriptor['contractId'] = 'order.placed';
      descriptor['maximumPayloadBytes'] = 5;
    });
    expect((await check()).output).toMatch(/golden\/v1\/example.json: at \/: must be at most 5 bytes of UTF-8/);
    await writeFile(join(folder, 'contract.json'), '{"contractId":"order.placed","retiredVersions":[null]}');
    expect(await run('list')).toMatchObject({
      code: 2,
      notes: expect.stringMatching(/some contracts cannot be read:\n- order.placed at \/owner/),
    });
    expect((await check()).code).toBe(1);
    await writeFile(join(folder, 'contract.json'), '{"a":1,"a":1}');
    expect((await check()).output).toMatch(/contract.json at \/a: must be unique/);
    await rm(join(folder, 'contract.json'));
    expect((await check()).output).toMatch(/contract.json: is missing, but the folder has schemas/);
  });

  it('generates a valid constant name if the contract id is a reserved word', async () => {
    const dir = await newDirectory();
    expect((await mmmq(['contracts', 'new', 'delete', '--owner', 'o', '--destination', 'd', '--dir', dir])).code).toBe(
      0,
    );
    expect(await readFile(join(dir, 'delete/contract.ts'), 'utf8')).toContain('export const deleteContract: Delete = ');
  });

  it('lists contracts and shows one, as text and as JSON', async () => {
    const { dir, run } = await contracts();
    expect((await run('list')).output).toBe(
      'order.placed  owner orders, destination orders, ordering AGGREGATE, emits 1, reads 1\n',
    );
    expect(JSON.parse((await run('list', '--json')).output)).toMatchObject([
      { contractId: 'order.placed', versions: [1] },
    ]);
    expect((await run('show', 'order.placed')).output).toMatch(
      /v1: https:\/\/contracts.invalid\/order.placed\/v1.schema.json sha256 [0-9a-f]{64}/,
    );
    expect(JSON.parse((await run('show', 'order.placed', '--json')).output)).toMatchObject({
      contractId: 'order.placed',
      problems: [],
    });
    expect(await run('show', 'order.unknown')).toMatchObject({
      code: 2,
      notes: `mmmq: ${dir} has no contract order.unknown; available: order.placed\n`,
    });
    expect(JSON.parse((await run('check', '--json')).output)).toMatchObject({ contracts: 1, problems: [] });
  });

  it('exits with 2 for an unknown directory or command', async () => {
    const dir = join(await newDirectory(), 'none');
    expect(await mmmq(['contracts', 'check', '--dir', dir])).toMatchObject({
      code: 2,
      notes: expect.stringMatching(/no such directory; create a contract with/),
    });
    expect(await mmmq(['contracts', 'bogus'])).toMatchObject({ code: 2 });
    expect(await mmmq(['contracts', 'new', 'a.b'])).toMatchObject({
      code: 2,
      notes: expect.stringMatching(/required option '--owner/),
    });
  });
});

describe('contract files from another platform', () => {
  const SCHEMA = 'order.placed/v1.schema.json';
  const crlf = (text: string): string => text.replaceAll('\n', '\r\n');

  async function rewrite(dir: string, how: (text: string) => string): Promise<void> {
    for (const name of await readdir(dir, { recursive: true })) {
      if (/\.(json|ts)$/.test(name)) await writeFile(join(dir, name), how(await readFile(join(dir, name), 'utf8')));
    }
  }

  it.each([
    ['CRLF', crlf],
    ['a byte order mark', (text: string) => `\ufeff${text}`],
  ])('pass the check with %s and keep their hashes', async (_what, how) => {
    const { dir, run, check } = await contracts();
    const shown = await run('show', 'order.placed');
    await rewrite(dir, how);
    expect(await check()).toMatchObject({ code: 0 });
    expect(await run('show', 'order.placed')).toEqual(shown);
    expect((await run('generate')).output).toBe('Everything is up to date.\n');
    await rewrite(dir, (text) => text.replace('"maxLength": 64', '"maxLength": 65'));
    expect((await check()).output).toContain('was published and must not change');
  });

  it('keep the hash of a schema that was published with CRLF', async () => {
    const { dir, run, check } = await contracts();
    const schema = await readFile(join(dir, SCHEMA), 'utf8');
    const hash = createHash('sha256').update(crlf(schema)).digest('hex');
    await change<{ sha256: Record<string, string> }>(join(dir, 'manifest.json'), ({ sha256 }) => {
      sha256[SCHEMA] = hash;
    });
    for (const checkedOut of [crlf(schema), schema]) {
      await writeFile(join(dir, SCHEMA), checkedOut);
      expect(await run('generate')).toMatchObject({ code: 0 });
      expect(await check()).toMatchObject({ code: 0 });
      expect((await run('show', 'order.placed')).output).toContain(hash);
    }
  });
});

it.each([
  ['AVRO', 'v1.avsc'],
  ['PROTOBUF', 'v1.proto'],
])('names the missing file of the encoding %s', async (encoding, file) => {
  const { dir, run } = await contracts();
  await change(join(dir, 'order.placed/contract.json'), (contract) => Object.assign(contract, { encoding }));
  const output = expect.stringContaining(`is missing: the encoding ${encoding} needs ${file}; put that file next to`);
  for (const command of ['generate', 'check']) expect(await run(command)).toMatchObject({ code: 1, output });
});

describe('contracts check compares a JSON Schema with its binary schema', () => {
  const TEXT = { type: 'string', maxLength: 9 };
  const object = (properties: object, required: string[] = []) => ({
    type: 'object',
    additionalProperties: false,
    properties,
    required,
  });
  const record = (fields: object[], name = 'Part') => ({ type: 'record', name, fields });
  const optional = (type: unknown, name = 'x') => ({ name, type: ['null', type], default: null });

  /** The golden payload has only `id`. @returns the findings about the field `x` */
  async function findings(x: object, binary: object | string | undefined): Promise<string[]> {
    const { dir, run } = await contracts();
    const folder = join(dir, 'order.placed');
    const encoding = typeof binary === 'string' ? 'PROTOBUF' : 'AVRO';
    await change(join(folder, 'contract.json'), (contract: object) => Object.assign(contract, { encoding }));
    await change<Schema>(join(folder, 'v1.schema.json'), (schema) =>
      Object.assign(schema, { properties: { ...schema.properties, x }, $defs: { part: object({ a: TEXT }) } }),
    );
    if (typeof binary === 'string')
      await writeFile(join(folder, 'v1.proto'), `syntax = "proto3";\nmessage Order { string id = 1; ${binary} }`);
    else {
      const fields = [{ name: 'id', type: 'string' }, ...(binary ? [binary] : [])];
      await writeFile(join(folder, 'v1.avsc'), JSON.stringify(record(fields, 'Order')));
    }
    expect(await run('generate', '--replace', 'order.placed@1')).toMatchObject({ code: 0 });
    const { code, output } = await run('check');
    const lines = output.split('\n').filter((line) => line.startsWith('- '));
    expect(code).toBe(lines.length === 0 ? 0 : 1);
    return lines;
  }

  it.each<[string, object, object | string | undefined, RegExp]>([
    ['an optional field that the .avsc lacks', TEXT, undefined, /v1\.avsc at \/x: lacks this field of v1\.schema/],
    ['an optional field that the .proto lacks', TEXT, '', /v1\.proto at \/x: lacks this field/],
    ['a field of a definition', { $ref: '#/$defs/part' }, optional(record([])), /at \/x\/a: lacks/],
    [
      'a field of an element',
      { type: 'array', maxItems: 1, items: object({ a: TEXT }) },
      optional({ type: 'array', items: record([]) }),
      /at \/x\/0\/a: lacks/,
    ],
    [
      'a field of a branch',
      { oneOf: [object({ a: TEXT }, ['a']), object({ b: TEXT }, ['b'])] },
      'message Part { optional string a = 1; } Part x = 2;',
      /at \/x\/b: lacks/,
    ],
    ['a field that only one requires', object({ a: TEXT }), optional(record([{ name: 'a', type: 'string' }])), /\/a/],
    ['a field that only one has', object({}), 'message Part { string a = 1; } Part x = 2;', /\/x\/a: .*required/],
    ['an enum value', { enum: ['A', 'B'] }, optional({ type: 'enum', name: 'E', symbols: ['A'] }), /cannot hold "B"/],
    ['a null', { ...TEXT, type: ['string', 'null'] }, optional('string'), /cannot hold null/],
    ['a range', { type: 'integer', minimum: 0, maximum: 2 ** 31 }, optional('int'), /cannot hold 2147483648/],
    ['a fraction', { type: 'number', minimum: 0, maximum: 9 }, 'optional int32 x = 2;', /cannot hold 0.5/],
    ['another type', TEXT, 'optional bool x = 2;', /cannot hold a string/],
  ])('and reports %s', async (_, x, binary, finding) => {
    expect(await findings(x, binary)).toEqual([expect.stringMatching(finding)]);
  });

  it.each<[string, object, object | string]>([
    ['a map', object({ a: TEXT }), optional({ type: 'map', values: 'string' })],
    ['a string for an enum', { ...TEXT, pattern: '^A$' }, optional({ type: 'enum', name: 'E', symbols: ['A'] })],
    ['a JSON name', object({ aB: TEXT }, ['aB']), 'message Part { bytes a_b = 1; } Part x = 2;'],
    [
      'a narrowed range',
      {
        allOf: [
          { type: 'integer', minimum: 0, maximum: 2 ** 40 },
          { type: 'integer', minimum: 0, exclusiveMaximum: 2 ** 31 },
        ],
      },
      optional('int'),
    ],
    [
      'a union of records',
      { oneOf: [object({ a: TEXT }, ['a']), object({ b: TEXT }, ['b'])] },
      {
        ...optional('null'),
        type: ['null', record([{ name: 'a', type: 'string' }], 'A'), record([{ name: 'b', type: 'string' }], 'B')],
      },
    ],
  ])('and accepts %s', async (_, x, binary) => {
    expect(await findings(x, binary)).toEqual([]);
  });
});

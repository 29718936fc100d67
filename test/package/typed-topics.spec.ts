import { mkdir, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { describe, expect, it } from '@jest/globals';
import { temporaryDirectories } from '../support/temporary-directory.js';
import { compile, install, link, pack } from './installed-package.js';

const DECLARATIONS = `
  import { IsInt } from 'class-validator';
  import { type ContentOf, type MessageContext, MessageListener } from 'mmmq/consumer';
  import { defineTopic, Producer, type ProduceMessage, type ProduceOptions, type ProduceResult } from 'mmmq/producer';
  import type { Receipt, TypedTopic } from 'mmmq/producer';
  import * as v from 'valibot';
  import { z } from 'zod';
  class Order { @IsInt() id!: number; total(): number { return 0; } }
  const plain = defineTopic<{ id: number; note?: string }>('plain');
  const dto = defineTopic('dto', Order);
  const zod = defineTopic('zod', z.object({ id: z.string().transform(Number), note: z.string().default('') }));
  const valibot = defineTopic('valibot', v.object({ id: v.number() }));
  const counted = z.object({ id: z.string().transform(Number) });
  declare const ZodDto: { new (): { id: number }; isZodDto: true; schema: typeof counted };
  class ZodOrder extends ZodDto {}
  const zodDto = defineTopic('zodDto', ZodOrder);
  declare const producer: Producer;
  declare const messages: ProduceMessage[];
  declare const options: ProduceOptions;`;

const listener = (topic: string, parameters: string) =>
  `void (() => { class A { @MessageListener(${topic}) on(${parameters}): void {} } });`;

const VALID = [
  `const receipt: Receipt = await producer.produce(plain, { id: 7 });`,
  `await producer.produce(plain, { id: 7, note: 'a' }, { key: 'k', delayMs: 1 });`,
  `await producer.produce(plain, { id: 7 }, options);`,
  `await producer.produce(dto, { id: 7 }); await producer.produce(dto, new Order());`,
  `await producer.produce(zod, { id: '7' }); await producer.produce(valibot, { id: 7 });`,
  `await producer.produceBatch([{ topic: zod, content: { id: '7' } }, { topic: plain, content: { id: 7 } }]);`,
  `await producer.produceBatch([{ topic: 'a', content: 1 }, { topic: dto, content: { id: 7 }, delayMs: 1 }]);`,
  `await producer.produceBatch([1, 2].map((id) => ({ topic: plain, content: { id } })));`,
  `void (<C,>(topic: TypedTopic<C, unknown>, content: C) => producer.produce(topic, content));`,
  listener('plain', 'order: { id: number }, context: MessageContext'),
  listener('dto, { whitelist: true }', 'order: Order'),
  listener('zod', 'order: { id: number; note: string }'),
  listener("valibot, { name: 'a' }", 'order: ContentOf<typeof valibot>'),
  listener('plain', ''),
  `await producer.produce(zodDto, { id: '7' });`,
  listener('zodDto, { whitelist: true }', 'order: ZodOrder'),
  // Untyped calls.
  `const untyped: Receipt = await producer.produce('a', { anything: true }, options);`,
  `void (<T extends string, C>(topic: T, content: C) => producer.produce(topic, content, { delayMs: 1 }));`,
  `const results: readonly ProduceResult[] = await producer.produceBatch(messages);`,
  `await producer.produceBatch([...messages, { topic: 'a', content: 1, delayMs: 1 }]);`,
  `void (<M extends ProduceMessage & { delayMs: number }>(delayed: readonly M[]) => producer.produceBatch(delayed));`,
  `void (([topic]: Parameters<Producer['produce']>): string => topic);`,
  `void ({ produce: async (topic: string, content: unknown) => receipt } satisfies Pick<Producer, 'produce'>);`,
  `void ({ produceBatch: async (_: readonly ProduceMessage[]) => results } satisfies Pick<Producer, 'produceBatch'>);`,
  listener("'a.*'", 'anything: string'),
];

const INVALID = [
  `await producer.produce(plian, { id: 7 });`,
  `await producer.produce(plain, { id: '7' });`,
  `await producer.produce(plain, {});`,
  `await producer.produce(plain, { id: 7, noet: 'a' });`,
  `await producer.produce(plain, { di: 7 }, { delayMs: 1 });`,
  `await producer.produce(dto, { id: '7' });`,
  `await producer.produce(zod, { id: 7 });`,
  `await producer.produce(zodDto, { id: 7 });`,
  `await producer.produce(valibot, { di: 7 });`,
  `await producer.produceBatch([{ topic: zod, content: { id: 7 } }, { topic: plain, content: { id: 7 } }]);`,
  `await producer.produceBatch([{ topic: 'a', content: 1 }, { topic: plain, content: {}, delayMs: 1 }]);`,
  `await producer.produceBatch([1, 2].map((di) => ({ topic: plain, content: { di } })));`,
  `void ((order: ContentOf<typeof zod>) => order.di);`,
  `defineTopic('a', { type: 'object' });`,
  listener('plain', 'order: { di: number }'),
  listener('plain', 'order: { id: number; note: string }'),
  listener('dto', 'order: string'),
  listener('zod', 'order: { id: string }'),
  listener('zod, { raw: true }', ''),
];

const newDirectory = temporaryDirectories();

describe('the compiler', () => {
  it('rejects exactly the wrong uses of typed topics', async () => {
    const app = await newDirectory();
    await writeFile(join(app, 'package.json'), JSON.stringify({ private: true, type: 'module' }));
    await install(await pack(app), app);
    for (const name of ['valibot', 'zod']) await link(app, name);
    await mkdir(join(app, 'src'));
    const lines = [...DECLARATIONS.split('\n'), ...VALID, ...INVALID];
    await writeFile(join(app, 'src/main.ts'), lines.join('\n'));

    const sourceOf = (problem: string) => lines[Number(/^src\/main\.ts\((\d+),/.exec(problem)?.[1]) - 1] ?? problem;
    expect([...new Set((await compile(app)).map(sourceOf))]).toEqual(INVALID);
  });
});

import { execFile } from 'node:child_process';
import { existsSync } from 'node:fs';
import { cp, mkdir, mkdtemp, readdir, readFile, rm, symlink, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join, relative } from 'node:path';
import { promisify } from 'node:util';
import { afterAll, beforeAll, beforeEach, describe, expect, it } from '@jest/globals';
import ts from 'typescript';
import packageJson from '../../package.json' with { type: 'json' };
import { linksOf } from '../support/markdown.js';
import { nodeProcesses } from '../support/node-process.js';
import { temporaryDirectories } from '../support/temporary-directory.js';
import { untilTrue } from '../support/until.js';
import { bundle, compile, install, link, pack, REPOSITORY } from './installed-package.js';

const SPOOL = `
  import { DiskQueue, DiskQueueModule, FileError, type DiskQueueOptions, type InFlightMessage } from 'mmmq/disk-queue';

  const options: DiskQueueOptions = { dir: 'spool', name: 'orders', syncEvery: 1 };
  const queue: DiskQueue = await DiskQueue.open(options);
  await Promise.all(['first', 'second'].map((text) => queue.put(Buffer.from(text))));
  for (let item: InFlightMessage | undefined; (item = await queue.takeInFlight()) !== undefined; await item.confirm())
    console.log(item.bytes.toString());
  console.log(queue.depth);
  await queue.close().catch((error: unknown) => console.error(error instanceof FileError ? error.path : error));
  DiskQueueModule.forRoot([options]);
`;

const LISTENER = `
  import 'reflect-metadata';
  import { Injectable, Module } from '@nestjs/common';
  import { NestFactory } from '@nestjs/core';
  import { ConsumerModule, InMemoryDeduplication, MessageListener, Reject, type MessageContext } from 'mmmq/consumer';

  @Injectable()
  class Mailer {
    @MessageListener('order.**')
    onOrder(order: { id: number }, { topic, offset }: MessageContext): void {
      console.log(topic, offset, order.id);
      throw new Reject('enough');
    }
  }

  @Module({ imports: [ConsumerModule.forRoot({ deduplication: new InMemoryDeduplication() })], providers: [Mailer] })
  class AppModule {}

  const app = await NestFactory.create(AppModule, { logger: false });
  await app.listen(0, '127.0.0.1');
  const headers = { 'content-type': 'application/json', 'mmmq-dispatcher': 'd',
    'mmmq-topic': 'order.created', 'mmmq-offset': '7', 'mmmq-attempt': '1' };
  const answer = await fetch(\`\${await app.getUrl()}/messages\`,
    { method: 'POST', headers, body: '{"topic":"order.created","content":{"id":1}}' });
  console.log(await answer.text());
  await app.close();
`;

const PRODUCE = `
  import { createServer } from 'node:http';
  import type { AddressInfo } from 'node:net';
  import { Producer, ProducerModule, ProduceRefusedError, rawJson, type ProducerOptions, type Receipt }
    from 'mmmq/producer';

  const server = createServer((request, response) => {
    request.resume().on('end', () => response.end('{"acknowledgement":"ACK","topic":"order.created","offset":41}'));
  }).listen(0, '127.0.0.1', async () => {
    const { port } = server.address() as AddressInfo;
    const options: ProducerOptions = { broker: \`http://127.0.0.1:\${port}\`, spool: { dir: 'spool' } };
    const producer: Producer = await Producer.open(options);
    const receipt: Receipt = await producer.produce('order.created', rawJson('{"amount":1.0}'));
    console.log(receipt.outcome === 'acknowledged' ? receipt.offset : receipt.outcome);
    const error: unknown = await producer.produce('order created', 1).catch((failure: unknown) => failure);
    console.log(error instanceof ProduceRefusedError ? error.field : error);
    await producer.close();
    server.close();
    ProducerModule.forRoot({ ...options, global: true });
  });
`;

const CONTRACTED = `
  import 'reflect-metadata';
  import { Inject, Injectable, Module } from '@nestjs/common';
  import { NestFactory } from '@nestjs/core';
  import { MessageListener } from 'mmmq/consumer';
  import { ContractsModule, EventEncoder, EventReader, EventRefusedError, isEventOf, type EventOf, type StateEventOf,
    type ValidatedEvent } from 'mmmq/contracts';
  import { orderPlaced } from './contracts/order.placed/contract.js';

  @Injectable()
  class Orders {
    constructor(@Inject(EventEncoder) private readonly encoder: EventEncoder) {}
    placed(id: string): ValidatedEvent {
      return this.encoder.encode({ contract: orderPlaced, aggregate: { type: 'order', id, sequence: 1 },
        correlationId: 'c', payload: { id } });
    }
    // The payload's type is the one of the schema.
    // @ts-expect-error
    wrong(): ValidatedEvent { return this.encoder.encode({ contract: orderPlaced,
      aggregate: { type: 'order', id: '1', sequence: 1 }, correlationId: 'c', payload: { id: 1 } }); }
  }

  export class Listeners {
    @MessageListener(orderPlaced)
    onEvent(event: EventOf<typeof orderPlaced>): string { return event.payload.id; }
    @MessageListener(orderPlaced)
    onState(event: StateEventOf<typeof orderPlaced>): string { return event.tombstone ? '' : event.payload.id; }
    // @ts-expect-error
    @MessageListener(orderPlaced)
    wrong(event: { payload: { id: number } }): number { return event.payload.id; }
  }

  @Module({ imports: [ContractsModule.forFeature([orderPlaced])], providers: [Orders] })
  class OrdersModule {}
  const root = ContractsModule.forRoot({
    bindings: [{ logicalDestination: 'orders', topic: 'orders', maximumEnvelopeBytes: 131072 }],
  });
  @Module({ imports: [root, OrdersModule] })
  class AppModule {}

  const app = await NestFactory.createApplicationContext(AppModule, { logger: false });
  const outcome = app.get(EventReader).parseEnvelope(app.get(Orders).placed('42').envelope);
  if (outcome.kind === 'EVENT' && isEventOf(outcome.event, orderPlaced))
    console.log(outcome.event.payload.id.toUpperCase());
  try {
    app.get(Orders).placed('');
  } catch (error) {
    console.log(error instanceof EventRefusedError ? error.pointer : error);
  }
  await app.close();
`;

const WITHOUT_AJV = `
  import { ContractCatalogue, ErrorCode } from 'mmmq/contracts';
  const error = await ContractCatalogue.compile({}).catch((failure) => failure);
  console.log(error.code === ErrorCode.PACKAGE_MISSING, error.message);
`;

const WITHOUT_PG = `
  import { ErrorCode, migrateOutbox, OutboxDatabase, OutboxModule } from 'mmmq/outbox';

  OutboxModule.forRoot({ activation: 'DISABLED' });
  const url = 'postgresql://nobody@127.0.0.1:1/none';
  const say = (error) => console.log(error.code === ErrorCode.PACKAGE_MISSING, error.message);
  await migrateOutbox(url, 'mmmq_outbox').catch(say);
  try {
    OutboxDatabase.open({ connectionString: url, schema: 'mmmq_outbox' }, () => undefined);
  } catch (error) {
    say(error);
  }
`;

const TESTED = `
  import 'reflect-metadata';
  import { Injectable, Module } from '@nestjs/common';
  import { Test } from '@nestjs/testing';
  import { ConsumerModule, MessageListener } from 'mmmq/consumer';
  import { Producer, ProducerModule } from 'mmmq/producer';
  import { TestingBroker, type ConsumerFault, type TestingDelivery } from 'mmmq/testing';

  @Injectable()
  class Mailer {
    @MessageListener('order.**')
    onOrder(): void {}
  }

  @Module({ imports: [ProducerModule.forRoot({ broker: 'http://broker:8080' }), ConsumerModule.forRoot()],
    providers: [Mailer] })
  class AppModule {}

  const broker: TestingBroker = await TestingBroker.start();
  const module = await broker.compile(Test.createTestingModule({ imports: [AppModule] }));
  await module.init();
  const fault: ConsumerFault = { kind: 'timeout' };
  broker.injectFault(fault);
  await module.get(Producer).produce('order.created', { id: 7 });
  await broker.drain();
  console.log(broker.deliveries.map(({ attempt, verdict }: TestingDelivery) => [attempt, verdict].join(' ')).join());
  await module.close();
  await broker.close();
`;

const OUTBOXED = `
  import { OutboxModule, type Outbox, type OutboxDatabase, type OutboxModuleOptions } from 'mmmq/outbox';

  const options: OutboxModuleOptions = { activation: 'DISABLED', relay: { workers: 4 } };
  OutboxModule.forRoot(options);
  export const names = async (database: OutboxDatabase): Promise<string[]> =>
    (await database.run<{ name: string }>({ name: 'names', text: 'SELECT 1' })).map(({ name }) => name);
  export type Appended = Awaited<ReturnType<Outbox['append']>>;
`;

const METERED = `
  import type { OutboxModuleOptions } from 'mmmq/outbox';
  import { Registry } from 'prom-client';

  export const metrics: OutboxModuleOptions['metrics'] = { registry: new Registry() };
`;

const QUEUED = `
  import { Queue, Worker } from 'bullmq';
  import { mmmqConnection } from 'mmmq/bullmq';

  const connection = mmmqConnection({ dir: 'data' });
  const queue = new Queue('mail', { connection });
  const worker = new Worker('mail', async ({ data }) => data * 2, { connection });
  worker.on('completed', (job, result) => Promise.all([console.log(result), queue.close(), worker.close()]));
  await queue.add('double', 21);
`;

const SUPERVISED = `
  import { type Job, Queue, Worker } from 'bullmq';
  import { batchProcessor, mmmqConnection } from 'mmmq/bullmq';

  const connection = mmmqConnection({ dir: 'data' });
  const queue = new Queue<number>('sums', { connection });
  await queue.addBulk([1, 2, 0, 0, 3, 4].map((data) => ({ name: 'job', data })));
  const double = async (job: Job<number>) => (job.data === 1 || job.data === 2 ? job.data * 2 : hang(job));
  const hang = (job: Job<number>) => new Promise<number>(() => job.data === 4 && close());
  const doubleAll = (jobs: Job<number>[]) => Promise.allSettled(jobs.map(double));
  const processor = batchProcessor(doubleAll, { size: 2, waitMs: 60_000 });
  const worker = new Worker('sums', processor, {
    connection,
    concurrency: 2,
    jobTimeoutMs: (job) => (job.data === 0 ? 2_000 : undefined),
    shutdownTimeoutMs: 0,
    allowRemoteCancel: true,
  });

  async function close() {
    await worker.close();
    console.log(await queue.getJobCounts('completed', 'failed', 'waiting'));
    await queue.close();
  }
`;

const TIMEOUT_TYPES = `
  import type { Job, WorkerOptions } from 'bullmq';
  import 'mmmq/bullmq';

  export const timeouts: WorkerOptions['jobTimeoutMs'][] = [
    (job) => job.attemptsMade,
    (job: Job<{ ms: number }, void, 'resize' | 'crop'>) => job.data.ms,
    (job) => job.misspelled,
  ];
`;

const run = promisify(execFile);
const newDirectory = temporaryDirectories();
const start = nodeProcesses();

/** Each test uses a user's application: an empty folder with its own package.json and the package installed. */
describe('the package, installed from its tarball', () => {
  let packed: string;
  let tarball: string;
  let app: string;
  let unpacked: string;

  beforeAll(async () => {
    packed = await mkdtemp(join(tmpdir(), 'mmmq-test-'));
    tarball = await pack(packed);
  });
  afterAll(() => rm(packed, { recursive: true, force: true }));

  beforeEach(async () => {
    app = await newDirectory();
    await writeFile(join(app, 'package.json'), JSON.stringify({ name: 'its-user', private: true, type: 'module' }));
    unpacked = await install(tarball, app);
  });

  it('compiles and runs in a Nest application that publishes, receives and exits with 0', async () => {
    for (const example of ['demo', 'three-services'])
      await cp(join(REPOSITORY, 'examples', example), join(app, 'src', example), { recursive: true });
    // The demo's own spec needs the default ports, and may run at the same time.
    const main = join(app, 'src/demo/main.ts');
    await writeFile(main, (await readFile(main, 'utf8')).replaceAll(/_PORT = \d+/g, '_PORT = 0'));
    expect(await compile(app)).toEqual([]);

    const demo = start(join(app, 'dist/demo/main.js'), { cwd: app, env: { TMPDIR: await newDirectory() } });
    await demo.printed(/arrived {3}order\.created offset 1: .*\n/);
    expect(await demo.end('SIGINT')).toEqual({ code: 0, signal: null });
    expect(demo.errors).toBe('');
  });

  it('runs the example with @nestjs/bullmq, which finishes its job after a kill', async () => {
    for (const name of ['@nestjs/bullmq', '@bull-board/api', '@bull-board/express']) await link(app, name);
    await cp(join(REPOSITORY, 'examples/job-queue'), join(app, 'src'), { recursive: true });
    expect(await compile(app)).toEqual([]);
    const launch = async () => {
      const program = start(join(app, 'dist/main.js'), { cwd: app, env: { PORT: '0' } });
      return { program, url: (await program.printed(/Bull Board is at (\S+)\/queues/))[1] };
    };

    const first = await launch();
    const request = { method: 'POST', headers: { 'content-type': 'application/json' }, body: '{"pages":10}' };
    expect(await (await fetch(`${first.url}/reports`, request)).json()).toEqual({ id: '1' });
    await first.program.end('SIGKILL');

    const { program, url } = await launch();
    const read = async (path: string) => (await fetch(`${url}${path}`)).json();
    await untilTrue(async () => (await read('/reports/1')).state === 'completed');
    expect(await read('/reports/1')).toEqual({ state: 'completed', progress: 100, file: 'report-1.pdf' });
    expect(await read('/queues/api/queues')).toMatchObject({ queues: [{ name: 'reports', counts: { completed: 1 } }] });
    await program.end();
    // The kill may have interrupted an append.
    expect(program.errors.replaceAll(/^\[mmmq\] recovery of .*\n/gm, '')).toBe('');
  });

  it("has job queues that need no Nest, and reach the application's BullMQ in pnpm's layout", async () => {
    const store = join(app, 'node_modules/.pnpm/mmmq');
    await rm(join(app, 'node_modules'), { recursive: true });
    await symlink(await install(tarball, store), join(app, 'node_modules/mmmq'));
    await rm(join(store, 'node_modules/@nestjs'), { recursive: true });
    await link(app, 'bullmq');
    await writeFile(join(app, 'queued.mjs'), QUEUED);
    const queued = start(join(app, 'queued.mjs'), { cwd: app });
    expect([await queued.ended(), queued.output, queued.errors]).toEqual([{ code: 0, signal: null }, '42\n', '']);
  });

  it.each(['bullmq-oldest', 'bullmq'])('types and runs timeouts and batches on %s', async (version) => {
    await rm(join(app, 'node_modules/bullmq'));
    await link(app, 'bullmq', version);
    await mkdir(join(app, 'src'));
    await writeFile(join(app, 'src/sums.ts'), SUPERVISED);
    // The oldest version lacks a type parameter, and needs skipLibCheck.
    const problems = await compile(app);
    expect(problems.filter((line) => version === 'bullmq' || line.startsWith('src/'))).toEqual([]);
    const sums = start(join(app, 'dist/sums.js'), { cwd: app });
    expect([await sums.ended(), sums.errors]).toEqual([{ code: 0, signal: null }, '']);
    expect(sums.output).toBe('{ completed: 2, failed: 2, waiting: 2 }\n');
  });

  it.each(['bullmq-oldest', 'bullmq'])('types the job of a timeout function on %s', async (version) => {
    await rm(join(app, 'node_modules/bullmq'));
    await link(app, 'bullmq', version);
    await mkdir(join(app, 'src'));
    await writeFile(join(app, 'src/timeouts.ts'), TIMEOUT_TYPES);
    const problems = await compile(app);
    expect(problems.filter((line) => line.startsWith('src/'))).toEqual([
      expect.stringContaining("Property 'misspelled' does not exist on type 'Job<"),
    ]);
  });

  it('has a disk queue that works by itself', async () => {
    await mkdir(join(app, 'src'), { recursive: true });
    await writeFile(join(app, 'src/spool.ts'), SPOOL);
    expect(await compile(app)).toEqual([]);
    const spool = start(join(app, 'dist/spool.js'), { cwd: app });
    expect(await spool.ended()).toEqual({ code: 0, signal: null });
    expect(spool.output).toBe('first\nsecond\n0\n');
  });

  it('has a producer that works by itself', async () => {
    await mkdir(join(app, 'src'), { recursive: true });
    await writeFile(join(app, 'src/produce.ts'), PRODUCE);
    expect(await compile(app)).toEqual([]);
    const produce = start(join(app, 'dist/produce.js'), { cwd: app });
    expect(await produce.ended()).toEqual({ code: 0, signal: null });
    expect(produce.output).toBe('41\ntopic\n');
  });

  it('generates contracts from files that compile and run in a Nest application', async () => {
    const program = join(unpacked, 'dist/cli/main.js');
    const words = [
      'contracts',
      'new',
      'order.placed',
      '--owner',
      'orders',
      '--destination',
      'orders',
      '--dir',
      'src/contracts',
    ];
    await run(process.execPath, [program, ...words], { cwd: app });
    await writeFile(join(app, 'src/contracted.ts'), CONTRACTED);
    expect(await compile(app)).toEqual([]);
    const contracted = start(join(app, 'dist/contracted.js'), { cwd: app });
    expect(await contracted.ended()).toEqual({ code: 0, signal: null });
    expect(contracted.output).toBe('42\n/aggregate/id\n');
  });

  it('needs ajv and json-schema-to-typescript only for contracts, and reports when they are missing', async () => {
    for (const name of ['ajv', 'ajv-formats', 'json-schema-to-typescript']) await rm(join(app, 'node_modules', name));
    await writeFile(join(app, 'without.mjs'), WITHOUT_AJV);
    const without = start(join(app, 'without.mjs'), { cwd: app });
    expect(await without.ended()).toEqual({ code: 0, signal: null });
    expect(without.output).toMatch(
      /^true contracts need ajv, which is not installed: run "npm install ajv@8 ajv-formats@3"\n$/,
    );
    const program = join(unpacked, 'dist/cli/main.js');
    expect((await run(process.execPath, [program, '--help'])).stdout).toContain('verify');
    const words = [program, 'contracts', 'new', 'a.b', '--owner', 'o', '--destination', 'd'];
    await expect(run(process.execPath, words, { cwd: app })).rejects.toMatchObject({
      code: 2,
      stderr: expect.stringContaining('run "npm install ajv@8'),
    });
  });

  it('can be bundled without any optional peer but bullmq, and reports a missing one when it is used', async () => {
    for (const name of Object.keys(packageJson.peerDependenciesMeta))
      if (name !== 'bullmq') await rm(join(app, 'node_modules', name));
    const imports = Object.keys(packageJson.exports)
      // Each of these two extends a Nest package of the same name.
      .filter((path) => !['./microservices', './testing'].includes(path) && !path.endsWith('.json'))
      .map((path, index) => `export * as subpath${index} from 'mmmq${path.slice(1)}';`);
    await writeFile(join(app, 'without.mjs'), imports.join('\n') + WITHOUT_AJV);
    const cwd = await newDirectory();
    await bundle(join(app, 'without.mjs'), join(cwd, 'main.mjs'), 'esm');
    const bundled = start(join(cwd, 'main.mjs'), { cwd });
    expect(await bundled.ended()).toEqual({ code: 0, signal: null });
    expect(bundled.output).toMatch(/^true contracts need ajv, which is not installed/);
  });

  it('has outbox types that need neither pg nor prom-client, and accept a prom-client registry [O38]', async () => {
    await mkdir(join(app, 'src'), { recursive: true });
    await writeFile(join(app, 'src/outboxed.ts'), OUTBOXED);
    await writeFile(join(app, 'src/metered.ts'), METERED);
    expect(await compile(app)).toEqual([]);
    await rm(join(app, 'src/metered.ts'));
    for (const name of ['prom-client', 'pg', '@types/pg']) await rm(join(app, 'node_modules', name));
    expect(await compile(app)).toEqual([]);
  });

  it('needs pg for an active outbox, and reports when it is missing', async () => {
    await rm(join(app, 'node_modules/pg'));
    await writeFile(join(app, 'without.mjs'), WITHOUT_PG);
    const without = start(join(app, 'without.mjs'), { cwd: app });
    expect(await without.ended()).toEqual({ code: 0, signal: null });
    const expected = 'the outbox needs pg, which is not installed: run "npm install pg@8"';
    expect(without.output).toBe(`true ${expected}\ntrue ${expected}\n`);
    const words = [
      join(unpacked, 'dist/cli/main.js'),
      'outbox',
      'list',
      '--database',
      'postgresql://nobody@127.0.0.1:1/none',
    ];
    await expect(run(process.execPath, words, { cwd: app })).rejects.toMatchObject({
      code: 2,
      stderr: expect.stringContaining(expected),
    });
  });

  it('has a consumer that compiles and runs in a Nest application', async () => {
    await mkdir(join(app, 'src'), { recursive: true });
    await writeFile(join(app, 'src/listener.ts'), LISTENER);
    expect(await compile(app)).toEqual([]);
    const listener = start(join(app, 'dist/listener.js'), { cwd: app });
    expect(await listener.ended()).toEqual({ code: 0, signal: null });
    expect(listener.output).toBe('order.created 7 1\n{"acknowledgement":"NACK","retry":false,"reason":"enough"}\n');
  });

  it('has a testing kit that needs no port or file, and exits with 0', async () => {
    await mkdir(join(app, 'src'), { recursive: true });
    await writeFile(join(app, 'src/tested.ts'), TESTED);
    expect(await compile(app)).toEqual([]);
    const tested = start(join(app, 'dist/tested.js'), { cwd: app });
    expect(await tested.ended()).toEqual({ code: 0, signal: null });
    expect(tested.output.split('\n').at(-2)).toBe('1 improper,2 ack');
  });

  it('can be imported only through its entry points', async () => {
    await writeFile(
      join(app, 'imports.mjs'),
      importProgram([
        'mmmq',
        'mmmq/bullmq',
        'mmmq/claim-check',
        'mmmq/consumer',
        'mmmq/contracts',
        'mmmq/contracts/envelope/v1.schema.json',
        'mmmq/disk-queue',
        'mmmq/express',
        'mmmq/inbox',
        'mmmq/kafka-consumer',
        'mmmq/local',
        'mmmq/microservices',
        'mmmq/outbox',
        'mmmq/producer',
        'mmmq/testing',
        'mmmq/package.json',
        'mmmq/dist/index.js',
        'mmmq/dist/broker/storage/index.js',
      ]),
    );
    const program = start(join(app, 'imports.mjs'), { cwd: app });
    expect(await program.ended()).toEqual({ code: 0, signal: null });
    expect(JSON.parse(program.output)).toEqual({
      mmmq: 'found',
      'mmmq/bullmq': 'found',
      'mmmq/claim-check': 'found',
      'mmmq/consumer': 'found',
      'mmmq/contracts': 'found',
      'mmmq/contracts/envelope/v1.schema.json': 'found',
      'mmmq/disk-queue': 'found',
      'mmmq/express': 'found',
      'mmmq/inbox': 'found',
      'mmmq/kafka-consumer': 'found',
      'mmmq/local': 'found',
      'mmmq/microservices': 'found',
      'mmmq/outbox': 'found',
      'mmmq/producer': 'found',
      'mmmq/testing': 'found',
      'mmmq/package.json': 'found',
      'mmmq/dist/index.js': 'ERR_PACKAGE_PATH_NOT_EXPORTED',
      'mmmq/dist/broker/storage/index.js': 'ERR_PACKAGE_PATH_NOT_EXPORTED',
    });
  });

  it('exports every type that one of its declarations mentions', () => {
    for (const index of [
      'index.d.ts',
      'jobs/bullmq/index.d.ts',
      'integrations/claim-check/index.d.ts',
      'clients/consumer/index.d.ts',
      'foundation/contracts/index.d.ts',
      'clients/disk-queue/index.d.ts',
      'broker/express/index.d.ts',
      'integrations/inbox/index.d.ts',
      'application/local/index.d.ts',
      'clients/microservices/index.d.ts',
      'integrations/outbox/index.d.ts',
      'clients/producer/index.d.ts',
      'application/testing/index.d.ts',
    ])
      expect([index, unexportedTypes(join(unpacked, 'dist'), index)]).toEqual([index, []]);
  });

  it('contains the build, declarations and settings, but no tests or data', async () => {
    const files = await filesIn(unpacked);
    expect(files).toEqual(
      expect.arrayContaining([
        'package.json',
        'LICENSE',
        'config/mmmq.yaml',
        'dist/index.js',
        'dist/index.d.ts',
        'dist/main.js',
        'dist/console/index.html',
      ]),
    );
    const allowed = [
      /^dist\/.+(\.c?js|\.d\.c?ts)$/,
      /^dist\/(cjs\/)?foundation\/contracts\/envelope\/[a-z0-9.]+\.json$/,
      /^dist\/(cjs\/)?kafka\/cards\/(registry|evidence)\.json$/,
      /^dist\/(cjs\/)?application\/schematics\/collection\.json$/,
      /^dist\/console\/[\w-]+\.(html|css|svg|txt)$/,
      /^docs\/images\/[\w-]+\.png$/,
      /^dist\/cjs\/package\.json$/,
      /^docs\/reference\/(queues\.)?openapi\.json$/,
      /^(docs\/.+|(bench\/)?README|ARCHITECTURE|CHANGELOG|CONTRIBUTING|SECURITY)\.md$/,
      /^deploy\/(prometheus\/(outbox-)?alerts\.yaml|grafana\/\w+\.json)$/,
      /^examples\/(?!dist\/).+\.(ts|md)$/,
      /^src\/.+\.ts$/,
      /^(config\/mmmq\.yaml|scripts\/prepare\.mjs|package\.json|LICENSE)$/,
    ];
    expect(files.filter((file) => !allowed.some((pattern) => pattern.test(file)) || file.includes('.spec.'))).toEqual(
      [],
    );
  });

  it('has every file that its pages link to, and no other source', async () => {
    const files = await filesIn(unpacked);
    const links = files.filter((file) => file.endsWith('.md')).flatMap((page) => linksOf(page, unpacked));
    expect(links.length).toBeGreaterThan(100);
    expect(links.filter(({ target }) => !existsSync(join(unpacked, target)))).toEqual([]);
    expect(files.filter((file) => file.startsWith('src/') && !links.some(({ target }) => target === file))).toEqual([]);
  });

  it('has exactly the declarations that its exports reach', async () => {
    const { exports } = JSON.parse(await readFile(join(unpacked, 'package.json'), 'utf8'));
    const entries = JSON.stringify(exports).match(/dist\/[\w/-]+\.d\.ts/g);
    const options = { module: ts.ModuleKind.NodeNext, noLib: true, types: [] };
    const program = ts.createProgram(
      entries.map((entry) => join(unpacked, entry)),
      options,
    );
    const reached = program.getSourceFiles().filter(({ fileName }) => fileName.startsWith(unpacked));
    expect((await filesIn(unpacked)).filter((file) => /\.d\.c?ts$/.test(file)).toSorted()).toEqual(
      reached.map(({ fileName }) => relative(unpacked, fileName)).toSorted(),
    );
    const checker = program.getTypeChecker();
    const unresolved = reached.flatMap(({ fileName, imports }) =>
      imports.filter((from) => from.text.startsWith('.') && !checker.getSymbolAtLocation(from)).map(() => fileName),
    );
    expect(unresolved).toEqual([]);
  });
});

async function filesIn(dir: string): Promise<string[]> {
  return (await readdir(dir, { recursive: true, withFileTypes: true }))
    .filter((entry) => entry.isFile())
    .map((entry) => relative(dir, join(entry.parentPath, entry.name)).replaceAll('\\', '/'));
}

/** Modules and their options are derived from these types. Users never need their names. */
const NAMELESS: ReadonlySet<string> = new Set([
  'AdminSettings',
  'AuthSettings',
  'RetentionPolicy',
  'RetentionSettings',
  'BackoffSettings',
  'BrokerSettings',
  'DispatcherSettings',
  'PostgresSettings',
  'ScheduleSettings',
  'DeepPartial',
  'ConfigurableModuleClass',
]);

/** Package types that an exported declaration mentions but the index does not export: `Dispatcher mentions Backoff`. */
function unexportedTypes(dist: string, entryFile: string): readonly string[] {
  const index = join(dist, entryFile);
  const { NodeNext: module } = ts.ModuleKind;
  const program = ts.createProgram([index], { module, target: ts.ScriptTarget.ES2023, types: [] });
  const checker = program.getTypeChecker();
  const original = (symbol: ts.Symbol): ts.Symbol =>
    (symbol.flags & ts.SymbolFlags.Alias) === 0 ? symbol : checker.getAliasedSymbol(symbol);
  const source = program.getSourceFile(index);
  const entryPoint = source === undefined ? undefined : checker.getSymbolAtLocation(source);
  if (entryPoint === undefined) throw new Error(`${index} exports nothing`);
  const exported = new Map(checker.getExportsOfModule(entryPoint).map((symbol) => [original(symbol), symbol.name]));
  /** Excludes fields, parameters and type parameters, which are not declared at module level. */
  const isOwn = (symbol: ts.Symbol): boolean =>
    symbol.declarations?.some((declaration) => {
      const statement = ts.isVariableDeclaration(declaration) ? declaration.parent.parent : declaration;
      return ts.isSourceFile(statement.parent) && statement.parent.fileName.startsWith(dist);
    }) ?? false;
  const unexported = new Set<string>();
  for (const [symbol, name] of exported) {
    const visit = (node: ts.Node): void => {
      const symbolHere = ts.isIdentifier(node) ? checker.getSymbolAtLocation(node) : undefined;
      const mentioned = symbolHere === undefined ? undefined : original(symbolHere);
      if (mentioned !== undefined && isOwn(mentioned) && !exported.has(mentioned) && !NAMELESS.has(mentioned.name))
        unexported.add(`${name} mentions ${mentioned.name}`);
      ts.forEachChild(node, visit);
    };
    symbol.declarations?.forEach(visit);
  }
  return [...unexported];
}

/** A program that prints the result of each import. */
function importProgram(entryPoints: readonly string[]): string {
  return `
    const attempt = (entryPoint) =>
      import(entryPoint, entryPoint.endsWith('.json') ? { with: { type: 'json' } } : {})
        .then(() => 'found', (error) => error.code);
    const entryPoints = ${JSON.stringify(entryPoints)};
    const results = await Promise.all(entryPoints.map(async (one) => [one, await attempt(one)]));
    console.log(JSON.stringify(Object.fromEntries(results)));
  `;
}

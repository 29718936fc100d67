import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import type { AddressInfo } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setImmediate } from 'node:timers/promises';
import { afterAll, afterEach, beforeAll, beforeEach, describe, expect, it } from '@jest/globals';
import {
  Controller,
  ForbiddenException,
  Get,
  type INestApplication,
  type INestMicroservice,
  Module,
  type ModuleMetadata,
  Scope,
  type Type,
  UseFilters,
  UseGuards,
} from '@nestjs/common';
import { APP_FILTER, NestFactory } from '@nestjs/core';
import {
  ClientProxyFactory,
  ClientsModule,
  Ctx,
  EventPattern,
  MessagePattern,
  Payload,
  RpcException,
  Transport,
} from '@nestjs/microservices';
import request from 'supertest';
import { concat, defer, EMPTY, lastValueFrom, of, throwError } from 'rxjs';
import { brokerApplication, SILENT } from '../../../test/support/broker-application.js';
import { freePort } from '../../../test/support/free-port.js';
import { Gate } from '../../../test/support/gate.js';
import { patientClient } from '../../../test/support/patient-client.js';
import { temporaryDirectories } from '../../../test/support/temporary-directory.js';
import { until } from '../../../test/support/until.js';
import { DispatcherModule } from '../../index.js';
import { Producer, ProduceRefusedError } from '../producer/index.js';
import {
  type MessageContext,
  MMMQ_TRANSPORT,
  MmmqClient,
  MmmqExceptionFilter,
  MmmqRecord,
  MmmqServer,
  MmmqServerModule,
  type MmmqServerOptions,
  Reject,
  RetryLater,
} from './index.js';

type Act = (data: unknown, context: MessageContext) => unknown;

const ACK = { acknowledgement: 'ACK' };
const nack = (reason: string) => ({ acknowledgement: 'NACK', reason });
const rejected = (reason: string) => ({ ...nack(reason), retry: false });
const throwing = (error: unknown) => (): never => {
  throw error;
};

let act: Act;
let actToo: Act;
let handled: { data: unknown; context: MessageContext }[];
let letters: unknown[];
beforeEach(() => {
  act = actToo = () => undefined;
  handled = [];
  letters = [];
});

@Controller()
@UseFilters(MmmqExceptionFilter)
class Orders {
  @EventPattern(['order.*', 'bulk.*', 'slow.*', 'pair'])
  onOrder(@Payload() data: unknown, @Ctx() context: MessageContext): unknown {
    handled.push({ data, context });
    return act(data, context);
  }

  @EventPattern<string>('order.special', MMMQ_TRANSPORT)
  onSpecial(): void {
    throw new Reject('special');
  }

  @EventPattern('guarded')
  @UseGuards({ canActivate: () => false })
  onGuarded(): void {}

  @EventPattern('dlq.**')
  onDeadLetter(letter: unknown): void {
    letters.push(letter);
  }
}

@Controller({ scope: Scope.REQUEST })
@UseFilters(MmmqExceptionFilter)
class Audit {
  @EventPattern<string>('pair')
  onPair(@Payload() data: unknown, @Ctx() context: MessageContext): unknown {
    return actToo(data, context);
  }
}

@Controller()
class Unfiltered {
  @EventPattern<string>('plain')
  onPlain(@Payload() data: unknown, @Ctx() context: MessageContext): unknown {
    return act(data, context);
  }

  @EventPattern('returned')
  @UseFilters({ catch: (error: unknown) => error })
  onReturned(): void {
    throw new Error('returned by a filter');
  }
}

function moduleOf(metadata: ModuleMetadata): Type {
  @Module(metadata)
  class AppModule {}
  return AppModule;
}

const newDirectory = temporaryDirectories();
const stops: (() => unknown)[] = [];
afterEach(async () => {
  for (const stop of stops.splice(0).toReversed()) await stop();
});

const portOf = (server: MmmqServer): number => (server.unwrap().address() as AddressInfo).port;
const urlOf = (server: MmmqServer): string => `http://127.0.0.1:${portOf(server)}`;

function microservice(strategy: MmmqServer, ...controllers: Type[]): Promise<INestMicroservice> {
  return NestFactory.createMicroservice(moduleOf({ controllers }), { strategy, logger: SILENT, abortOnError: false });
}

async function deliver(url: string, topic: string, path = '/messages'): Promise<[status: number, body: unknown]> {
  const { status, body } = await request(url).post(path).send({ topic, content: 1 });
  return [status, body];
}

describe('a microservice with a broker', () => {
  const server = new MmmqServer({ port: 0, maxBodyBytes: 10_000, abandonAfterTimeouts: 1000 });
  let service: INestMicroservice;
  let broker: INestApplication;
  let brokerUrl: string;
  let client: MmmqClient;
  let rootDir: string;
  let url: string;

  beforeAll(async () => {
    service = await microservice(server, Orders, Audit, Unfiltered);
    await service.listen();
    url = urlOf(server);
    rootDir = await mkdtemp(join(tmpdir(), 'mmmq-test-'));
    const common = { host: url, backoff: { initialMs: 1, maxMs: 5 }, maxResends: 1 };
    const dispatchers = DispatcherModule.forRoot([
      { ...common, name: 'single', patterns: ['order.*', 'dlq.**'] },
      { ...common, name: 'batch', patterns: ['bulk.*'], batch: { maxMessages: 10 } },
    ]);
    const slow = DispatcherModule.forRoot([{ ...common, name: 'slow', patterns: ['slow.*'], timeoutMs: 100 }], {
      consumerClient: { useFactory: patientClient },
    });
    ({ app: broker, url: brokerUrl } = await brokerApplication({
      broker: { storage: { rootDir } },
      metadata: { imports: [dispatchers, slow] },
    }));
    client = new MmmqClient({ broker: brokerUrl });
  });
  afterAll(async () => {
    await client.close();
    await broker.close();
    await service.close();
    await rm(rootDir, { recursive: true, force: true });
  });

  describe('MmmqServer', () => {
    it('gives a handler the data and fields of a record', async () => {
      const fields = { id: 'order-7', key: 'ann', headers: { tenant: 'acme' } };
      const receipt = await lastValueFrom(client.emit('order.record', new MmmqRecord({ id: 7 }, fields)));
      expect(receipt).toEqual({ outcome: 'acknowledged', topic: 'order.record', offset: 0, id: 'order-7' });
      await until(() => handled.length === 1);
      expect(handled).toMatchObject([{ data: { id: 7 }, context: { ...fields, topic: 'order.record', offset: 0 } }]);
    });

    it('gives a handler a delayed record when it is due, and not a cancelled one', async () => {
      const emit = (id: string, delayMs: number) =>
        lastValueFrom(client.emit('order.later', new MmmqRecord(id, { id, delayMs, ttlMs: 3_600_000 })));
      await emit('never', 3_600_000);
      expect(await client.unwrap().cancel('order.later', 'never')).toMatchObject({ outcome: 'cancelled' });
      expect(await client.unwrap().cancel('order.later', 'never')).toMatchObject({ outcome: 'not-pending' });
      const { outcome, deliverAt } = await emit('soon', 50);
      await until(() => handled.length === 1);
      expect([outcome, handled[0]?.data]).toEqual(['delayed', 'soon']);
      expect(handled[0]?.context.timestamp).toBeGreaterThanOrEqual(deliverAt);
    });

    it('calls a handler once although it outlasts the timeout and its extension', async () => {
      act = async (data, { extend, signal }) => {
        extend?.(120);
        if (data === 'pdf') await until(() => signal.aborted);
      };
      for (const data of ['pdf', 'next']) await lastValueFrom(client.emit('slow.render', data));
      await until(() => handled.length === 2);
      expect(handled.map(({ data }) => data)).toEqual(['pdf', 'next']);
    });

    it('gets a failing message again, which then becomes a dead letter with the reason', async () => {
      act = () => Promise.reject(new Error('no stock'));
      client.emit('order.failing', 1);
      await until(() => letters.length === 1);
      expect(letters).toMatchObject([{ attempts: 2, reason: expect.stringContaining('no stock') }]);
    });

    it('handles a batch in order and resumes at the message that failed', async () => {
      const gate = new Gate();
      let failures = 0;
      act = (data) => (data === 2 && failures++ === 0 ? throwError(() => new Error('once')) : gate.opened);
      await Promise.all([0, 1, 2, 3].map((data) => lastValueFrom(client.emit('bulk.a', data))));
      gate.open();
      await until(() => handled.length === 5);
      expect(handled.map(({ data }) => data)).toEqual([0, 1, 2, 2, 3]);
      // In a batch, a message has the attempt of the first one.
      expect(handled[4]?.context.attempt).toBe(2);
    });

    const late = (thrown: unknown) => () =>
      concat(
        of(1),
        defer(() => setImmediate().then(throwing(thrown))),
      );
    const final = new RpcException({ retry: false, message: 'never' });
    const detailed = new RpcException({ code: 5, message: 'gone' });

    it.each<[string, string, Act, number, unknown]>([
      ['a value', 'order.a', () => 1, 200, ACK],
      ['an empty Observable', 'order.a', () => EMPTY, 200, ACK],
      ['an Observable that fails after a value', 'order.a', late(new Error('late')), 200, nack('late')],
      ['a promise of such an Observable', 'order.a', async () => late(new Error('late'))(), 200, nack('late')],
      ['Reject', 'order.a', throwing(new Reject('never')), 200, rejected('never')],
      ['RetryLater', 'order.a', late(new RetryLater(0, 'busy')), 503, nack('busy')],
      ['an RpcException', 'order.a', throwing(new RpcException('no')), 200, nack('no')],
      ['a final RpcException', 'order.a', throwing(final), 200, rejected('never')],
      ['a thrown undefined', 'order.a', throwing(undefined), 200, nack('undefined')],
      ['an error without the filter', 'plain', late(new Error('x')), 200, nack('Internal server error')],
      ['an RpcException without the filter', 'plain', throwing(new RpcException('no')), 200, nack('no')],
      ['a final RpcException without the filter', 'plain', throwing(final), 200, rejected('never')],
      ['the details of an RpcException', 'order.a', throwing(detailed), 200, nack('gone: code: 5')],
      ['them without the filter', 'plain', throwing(detailed), 200, nack('gone: code: 5')],
      ['a plain object', 'order.a', throwing({ message: 'no', body: 'secret' }), 200, nack('no')],
      ['an error that a filter returns', 'returned', () => 1, 200, nack('Internal server error')],
      // Older versions of Nest pass on a filter's error in this form.
      ['an error as the result', 'plain', () => new Error('returned'), 200, nack('returned')],
      ['a guard that denies', 'guarded', () => 1, 200, nack('Forbidden resource')],
      ['the most specific pattern', 'order.special', () => 1, 200, rejected('special')],
      ['no handler', 'other', () => 1, 200, rejected('no listener of the consumer matches the topic other')],
    ])('answers for %s', async (_name, topic, given, status, body) => {
      act = given;
      expect(await deliver(url, topic)).toEqual([status, body]);
    });

    it.each<[string, Act, Act, number, unknown]>([
      ['both succeed', () => EMPTY, () => setImmediate(), 200, ACK],
      ['the second fails late', () => EMPTY, late(new Error('second')), 200, nack('second')],
      ['the first fails late', late(new Error('first')), () => EMPTY, 200, nack('first')],
      ['one rejects and one fails', throwing(new Reject('first')), late(new Error('second')), 200, nack('second')],
      ['one fails and one defers', throwing(new Error('first')), late(new RetryLater(0, 'busy')), 503, nack('busy')],
    ])('waits for two handlers of a pattern when %s', async (_name, first, second, status, body) => {
      let calls = 0;
      act = first;
      actToo = (data, context) => (calls++, second(data, context));
      expect(await deliver(url, 'pair')).toEqual([status, body]);
      expect([handled.length, calls]).toEqual([1, 1]);
    });

    it('refuses bad requests without calling a handler', async () => {
      const post = () => request(url).post('/messages');
      await post().type('json').send('{"topic":').expect(400);
      await post().type('text').send('hello').expect(415);
      await post()
        .send({ topic: 'order.a', content: 'x'.repeat(10_000) })
        .expect(413, /maxBodyBytes of MmmqServer/);
      await request(url).get('/messages').expect(404);
      expect(await deliver(url, 'order.a', '/other')).toEqual([
        404,
        nack(expect.stringContaining('POST /messages') as never),
      ]);
      expect(handled).toEqual([]);
    });

    it('takes only signed deliveries if it has signingSecrets', async () => {
      const signingSecrets = [`whsec_${Buffer.alloc(32, 1).toString('base64')}`];
      const signed = new MmmqServer({ port: 0, signingSecrets });
      const second = await microservice(signed, Orders);
      stops.push(() => second.close());
      await second.listen();
      expect((await deliver(urlOf(signed), 'order.a'))[0]).toBe(401);

      const file = join(await newDirectory(), 'key');
      await writeFile(file, signingSecrets.join());
      const imports = [
        DispatcherModule.forRoot([{ name: 'd', host: urlOf(signed), patterns: ['**'], signingSecrets: ['key'] }]),
      ];
      const signing = await brokerApplication({
        broker: { storage: { rootDir: await newDirectory() }, secrets: { key: `file:${file}` } },
        metadata: { imports },
      });
      await request(signing.url).post('/messages').send({ topic: 'order.a', content: 'signed' });
      await until(() => handled.length > 0).finally(() => signing.app.close());
      expect(handled).toMatchObject([{ data: 'signed' }]);
    });

    it('fails to start on a port that is taken', async () => {
      const second = await microservice(new MmmqServer({ port: portOf(server) }), Orders);
      stops.push(() => second.close());
      await expect(second.listen()).rejects.toMatchObject({ code: 'EADDRINUSE' });
    });
  });

  describe('MmmqClient', () => {
    it('logs a failure only if no subscriber receives it, and repeats it for a late one', async () => {
      const errors: unknown[] = [];
      const own = new MmmqClient({ broker: brokerUrl, logger: { ...SILENT, error: (line) => errors.push(line) } });
      stops.push(() => own.close());
      await expect(lastValueFrom(own.emit({ cmd: 'a' }, 1))).rejects.toBeInstanceOf(ProduceRefusedError);
      const unobserved = own.emit('no topic', 1);
      await until(() => errors.length > 0);
      await expect(lastValueFrom(unobserved)).rejects.toBeInstanceOf(ProduceRefusedError);
      expect(errors).toEqual([expect.stringContaining('emit to no topic failed')]);
    });

    it('fails send', async () => {
      await expect(lastValueFrom(client.send('sum', [1]))).rejects.toThrow('mmmq has no replies; use emit');
    });

    it('stores what was emitted just before close, in order, and connects again', async () => {
      const own = new MmmqClient({ broker: brokerUrl, spool: { dir: await newDirectory() } });
      for (const first of [0, 2]) {
        const emitted = [own.emit('unread', 1), own.emit('unread', 2)];
        await own.close();
        const receipts = await Promise.all(emitted.map((one) => lastValueFrom(one)));
        expect(receipts).toMatchObject([{ offset: first }, { offset: first + 1 }]);
        expect(() => own.unwrap()).toThrow('not connected');
      }
    });

    it('sends its spool at startup under ClientsModule, and closes with the application', async () => {
      const spool = { dir: await newDirectory() };
      const offline = new MmmqClient({ broker: `http://127.0.0.1:${await freePort()}`, spool, logger: SILENT });
      expect(await lastValueFrom(offline.emit('order.spooled', 1))).toMatchObject({ outcome: 'spooled' });
      await offline.close();
      const options = { broker: brokerUrl, spool };
      const imports = [ClientsModule.register([{ name: 'EVENTS', customClass: MmmqClient, options }])];
      const app = await NestFactory.createApplicationContext(moduleOf({ imports }), { logger: SILENT });
      stops.push(() => app.close());
      const registered = app.get<MmmqClient>('EVENTS');
      expect(registered.unwrap()).toBeInstanceOf(Producer);
      await until(() => handled.length === 1);
      await app.close();
      expect(() => registered.unwrap()).toThrow('not connected');
    });
  });
});

describe('a hybrid application', () => {
  async function hybrid(server: MmmqServer, metadata: ModuleMetadata): Promise<INestApplication> {
    const app = await NestFactory.create(moduleOf(metadata), { logger: SILENT, abortOnError: false });
    stops.push(() => app.close());
    app.connectMicroservice({ strategy: server }, { inheritAppConfig: true });
    return app;
  }

  it('keeps the default errors of routes and other transports under the global filter', async () => {
    @Controller()
    class Others {
      @Get()
      get(): void {
        throw new ForbiddenException();
      }

      @MessagePattern('sum', Transport.TCP)
      sum(): void {
        throw new Error('secret');
      }
    }
    const server = new MmmqServer({ port: 0, path: '/in/messages' });
    const providers = [{ provide: APP_FILTER, useClass: MmmqExceptionFilter }];
    const app = await hybrid(server, { controllers: [Unfiltered, Others], providers });
    const tcp = { transport: Transport.TCP, options: { host: '127.0.0.1', port: await freePort() } } as const;
    app.connectMicroservice(tcp, { inheritAppConfig: true });
    await app.listen(0, '127.0.0.1');
    await app.startAllMicroservices();
    const tcpClient = ClientProxyFactory.create(tcp);
    stops.push(() => tcpClient.close());

    act = throwing(new Reject('never'));
    expect(await deliver(urlOf(server), 'plain', '/in/messages')).toEqual([200, rejected('never')]);
    await request(app.getHttpServer()).get('/').expect(403);
    await expect(lastValueFrom(tcpClient.send('sum', 1))).rejects.toMatchObject({ message: 'Internal server error' });
  });

  it('finishes a running handler, refuses new deliveries and closes its port before any destroy hook', async () => {
    const events: string[] = [];
    const database = { provide: 'database', useValue: { onModuleDestroy: () => events.push('destroyed') } };
    const server = new MmmqServer({ port: 0 });
    const imports = [moduleOf({ providers: [database] }), MmmqServerModule.forRoot(server)];
    const app = await hybrid(server, { imports, controllers: [Orders], providers: [database] });
    server.status.subscribe((status) => events.push(status));
    await (await app.init()).startAllMicroservices();
    const url = urlOf(server);
    const gate = new Gate();
    stops.push(() => gate.open());
    act = () => gate.opened;
    const running = deliver(url, 'order.a');
    await until(() => handled.length === 1);

    const closed = app.close();
    await until(async () => (await deliver(url, 'other'))[0] === 503);
    gate.open();
    expect(await running).toEqual([200, ACK]);
    await closed;
    expect(events.slice(0, 3)).toEqual(['connected', 'disconnected', 'destroyed']);
    await expect(deliver(url, 'order.a')).rejects.toThrow('ECONNREFUSED');
  });

  it('calls only its own handlers when an earlier application used the server', async () => {
    const server = new MmmqServer({ port: 0 });
    for (const count of [1, 2]) {
      const app = await hybrid(server, { imports: [MmmqServerModule.forRoot(server)], controllers: [Orders] });
      await (await app.init()).startAllMicroservices();
      expect(await deliver(urlOf(server), 'order.a')).toEqual([200, ACK]);
      expect(handled).toHaveLength(count);
      await app.close();
    }
  });
});

describe('bad configuration', () => {
  it.each<[MethodDecorator[], string]>([
    [[], 'no @EventPattern method was found'],
    [[EventPattern('a'), MessagePattern('a')], '@MessagePattern(a) needs replies'],
    [[EventPattern({ cmd: 'a' })], '@EventPattern({"cmd":"a"}) cannot match a topic'],
    [[EventPattern('a.*'), EventPattern('*.b')], 'both listen to a.b'],
  ])('refuses to start, case %#', async (decorators, message) => {
    const controllers = decorators.map((decorator) => {
      @Controller()
      class Handlers {
        @decorator
        handle(): void {}
      }
      return Handlers;
    });
    const server = new MmmqServer({ port: 0 });
    const service = await microservice(server, ...controllers);
    stops.push(() => service.close());
    await expect(service.listen()).rejects.toThrow(message);
    expect(server.unwrap().listening).toBe(false);
  });

  it.each([{ port: 65_536 }, { host: '' }, { path: 'x' }, { concurrency: 0 }, { globalEnhancers: true }])(
    'names the server option in %j',
    (options) => {
      expect(() => new MmmqServer(options as MmmqServerOptions)).toThrow(`${Object.keys(options)[0]} of MmmqServer`);
    },
  );

  it('names a bad option of the client, a record or the module', async () => {
    expect(() => new MmmqClient({ broker: 'http://127.0.0.1:1', serializer: {} } as never)).toThrow('serializer');
    expect(() => new MmmqRecord(1, { partition: 1 } as never)).toThrow('partition of MmmqRecord');
    expect(() => new MmmqRecord(1, { delay: 1 } as never)).toThrow('did you mean delayMs?');
    const imports = [MmmqServerModule.forRoot({ port: 1 } as never)];
    await expect(
      NestFactory.createApplicationContext(moduleOf({ imports }), { logger: SILENT, abortOnError: false }),
    ).rejects.toThrow('must be an MmmqServer');
  });
});

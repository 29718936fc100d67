import { Injectable, type INestApplication, type ModuleMetadata } from '@nestjs/common';
import { EventEmitter2, EventEmitterModule, OnEvent } from '@nestjs/event-emitter';
import { Test, type TestingModuleBuilder } from '@nestjs/testing';
import { MessageListener, MmmqModule, Producer } from 'mmmq';
import { untilDelivered, withMemoryStorage } from 'mmmq/testing';

declare const vi: typeof jest;

const HOUR_MS = 3_600_000;
const runner = typeof vi === 'undefined' ? jest : vi;

@Injectable()
class Inbox {
  readonly received: unknown[] = [];

  @MessageListener('order.created')
  onMessage(content: unknown): void {
    this.received.push(content);
  }

  @OnEvent('user.created')
  onEvent(payload: unknown): void {
    this.received.push(payload);
  }
}

function builder(imports: NonNullable<ModuleMetadata['imports']> = []): TestingModuleBuilder {
  const mmmq = MmmqModule.forRoot({ console: { guards: [{ canActivate: () => true }] } });
  return withMemoryStorage(Test.createTestingModule({ imports: [mmmq, ...imports], providers: [Inbox] }));
}

/** Not a spec of its own, so that the runner loads the packages once. */
export function testDoubles(): void {
  let app: INestApplication;

  async function start(given: TestingModuleBuilder): Promise<void> {
    app = await (await given.compile()).createNestApplication().init();
  }

  async function delivered(): Promise<unknown[]> {
    await app.get(Producer).produce('order.created', 7);
    await untilDelivered(app, { timeoutMs: 30_000 });
    return app.get(Inbox).received;
  }

  afterEach(async () => {
    await app.close();
    runner.useRealTimers();
  });

  it('delivers with useMocker, and asks it for nothing', async () => {
    const mocker = runner.fn(() => ({}));
    await start(builder().useMocker(mocker));
    expect(await delivered()).toEqual([7]);
    expect(mocker).not.toHaveBeenCalled();
  });

  it('delivers with a mocked emitter, and emits nothing on it', async () => {
    const emit = runner.fn();
    await start(builder().overrideProvider(EventEmitter2).useValue({ emit }));
    expect(await delivered()).toEqual([7]);
    expect(emit).not.toHaveBeenCalled();
  });

  it("calls @OnEvent once with the test's own emitter", async () => {
    const emitter = new EventEmitter2();
    await start(builder([EventEmitterModule.forRoot()]).overrideProvider(EventEmitter2).useValue(emitter));
    emitter.emit('user.created', 'ann');
    expect(await delivered()).toEqual(['ann', 7]);
  });

  it('starts and closes with a mocked producer, and calls nothing of it', async () => {
    const close = runner.fn();
    await start(builder().overrideProvider(Producer).useValue({ produce: runner.fn(), close }));
    expect(await delivered()).toEqual([]);
    await app.close();
    expect(close).not.toHaveBeenCalled();
  });

  it('lets runAllTimers end, and releases a delayed message in it', async () => {
    runner.useFakeTimers();
    await start(builder());
    runner.runAllTimers();
    await app.get(Producer).produce('order.created', 'later', { delayMs: HOUR_MS });
    expect(await delivered()).toEqual([7]);
    await runner.runAllTimersAsync();
    expect(await delivered()).toEqual([7, 'later', 7]);
  });
}

import { describe, expect, it } from '@jest/globals';
import { Injectable } from '@nestjs/common';
import { EventEmitter2, EventEmitterModule } from '@nestjs/event-emitter';
import { DurableCron, DurableOnEvent, Producer } from '../../src/index.js';
import { operatedStores, STORES } from '../support/operated-application.js';
import { untilTrue } from '../support/until.js';

const HOUR_MS = 3_600_000;
const PUBLISH = { jobs: false, handlers: { publish: { shop: ['order.*'] } } };
const imports = () => [EventEmitterModule.forRoot({ wildcard: true })];

@Injectable()
class Handlers {
  @DurableOnEvent('order.placed', { name: 'mailer', from: 'shop', backoff: { initialMs: HOUR_MS, maxMs: HOUR_MS } })
  mail(): void {
    throw new Error('the mail server is down');
  }

  @DurableOnEvent('order.paid', { name: 'ledger', from: 'shop', key: (order) => order.customer.id })
  book(): void {}

  @DurableOnEvent('order.*', { name: 'statement', from: 'shop', key: ({ id }) => id, debounceMs: HOUR_MS })
  send(): void {}

  @DurableOnEvent('order.placed', { name: 'feed', from: 'shop', broadcast: true })
  show(): void {}

  @DurableCron('0 9 29 2 *', { name: 'digest' })
  digest(): void {}
}

const newStore = operatedStores();

describe.each(STORES)('on %s', (kind) => {
  /** The mailer retries its event, and the ledger's `key` has failed. */
  async function shopWithTwoEvents() {
    const store = await newStore(kind);
    const shop = await store.start(PUBLISH, { imports: imports(), providers: [Handlers] });
    for (const event of ['order.placed', 'order.paid'])
      await shop.app.get(EventEmitter2).emitAsync(event, { id: 'o-7' });
    // A command learns of the retry about a second after the application.
    await untilTrue(async () => {
      const { items } = JSON.parse((await store.mmmq('handlers', '--json')).output);
      const states = items.map(({ lag, delayed, lastError }) => `${lag}/${delayed}${lastError ? '!' : ''}`);
      return String(states) === '0/0,0/0,0/0!,1/0!,0/1';
    });
    return { store, shop };
  }

  it('"mmmq handlers" lists each handler while its application runs, and after that', async () => {
    const { store, shop } = await shopWithTwoEvents();
    const running = await store.mmmq('handlers');
    expect(
      running.output
        .split('\n')
        .slice(0, 6)
        .map((line) => line.split(/ {2,}/)),
    ).toEqual([
      ['HANDLER', 'STATE', 'EVENTS', 'SOURCE', 'LAG', 'DELAYED', 'DEAD LETTERS'],
      ['digest', 'running', 'cron 0 9 29 2 *', '-', '0', '0', '0'],
      ['feed', 'running', 'order.placed (broadcast)', 'shop', '-', '0', '0'],
      ['ledger', 'running', 'order.paid', 'shop', '0', '0', '1'],
      ['mailer', 'retrying', 'order.placed', 'shop', '1', '0', '0'],
      ['statement', 'running', expect.stringMatching(/^order.\* \(debounce .*\)$/), 'shop', '0', '1', '0'],
    ]);
    expect(running.output).toMatch(/^Last error of ledger, .* ago: the option key has failed/m);
    const commands = [...running.output.matchAll(/See "mmmq (.*?) --(?:dir|database)/g)];
    const shown = await Promise.all(commands.map(async ([, words]) => (await store.mmmq(...words.split(' '))).output));
    expect(shown).toEqual([expect.stringContaining('option key'), expect.stringContaining('mail server is down')]);
    const { output: status } = await store.mmmq('status');
    expect(status).toMatch(/^Sources +shop stores 2 events for feed, ledger, mailer, statement$/m);
    expect(status).toMatch(/^Delayed events +1 for statement$/m);
    expect(running.output + status).not.toMatch(/relay/i);

    await shop.close();
    expect(JSON.parse((await store.mmmq('handlers', '--json')).output).items).toMatchObject([
      { name: 'digest', state: 'stopped' },
      { name: 'ledger', events: ['order.paid'], source: 'shop', lastError: { isDeadLetter: true } },
      { name: 'mailer', state: 'stopped', lag: 1, lastError: { error: expect.stringContaining('server is down') } },
      { name: 'statement', events: ['order.*'], debounceMs: HOUR_MS, delayed: 1 },
    ]);
  });

  it('"mmmq dead-letters" knows a handler without dead letters after its application has stopped', async () => {
    const { store, shop } = await shopWithTwoEvents();
    await shop.close();
    const list = (name) => store.mmmq('dead-letters', 'list', name);
    for (const name of ['mailer', 'digest'])
      expect(await list(name)).toEqual({ code: 0, output: '', notes: 'No open dead letters found.\n' });
    expect(await list('mailr')).toMatchObject({ code: 5, notes: 'mmmq: there is no dispatcher "mailr"\n' });

    await store.mmmq('dead-letters', 'discard', 'mailer', '--all', '--reason', 'test', '--yes');
    const next = await store.start(PUBLISH, { imports: imports(), providers: [Handlers] });
    await untilTrue(async () => (await next.call('tasks')).items[0].state === 'done');
  });

  it('"mmmq find" calls no event handled that is only copied or waits', async () => {
    const { store } = await shopWithTwoEvents();
    const { items } = JSON.parse((await store.mmmq('find', 'o-7', '--json')).output);
    const lines = items.map(({ kind: what, topic, event, preview, outcomes }) => {
      expect(preview).toBe('[{"id":"o-7"}]');
      return `${what} ${topic} ${event}: ${outcomes.map((each) => `${each.dispatcher} ${each.outcome}`).join(', ')}`;
    });
    expect(lines.toSorted()).toEqual([
      'dead-letter dlq.ledger.from.shop order.paid: ledger.from.shop dead-letter',
      'delayed handler.statement order.paid: statement waiting',
      'message emitted.shop order.paid: ledger.from.shop dead-letter, statement.from.shop passed-on',
      'message emitted.shop order.placed: mailer.from.shop passed-on, statement.from.shop passed-on, feed unknown',
      'message handler.mailer order.placed: mailer retrying',
      'message handler.statement order.paid: statement passed-on',
      'message handler.statement order.placed: statement passed-on',
    ]);
    expect((await store.mmmq('find', 'order.paid')).output).toMatch(/^ledger handles order.paid from shop.$/m);
  });

  it('"mmmq status" reports a source before its first worker, and after its last', async () => {
    const store = await newStore(kind);
    const emit = async (): Promise<void> => {
      const api = await store.start(PUBLISH, { imports: imports() });
      await api.app.get(EventEmitter2).emitAsync('order.shipped', { id: 'o-7' });
      // This is no source, although it has the name of one.
      await api.app.get(Producer).produce('emitted.invoices', { id: 7 });
      await api.close();
    };
    await emit();
    expect((await store.mmmq('status')).output).toMatch(
      /^warning +The source shop has 1 event, and no handler\n +Start a worker whose handler has from: 'shop'/,
    );
    const worker = await store.start({ jobs: false }, { imports: imports(), providers: [Handlers] });
    await untilTrue(async () => (await worker.call('overview')).lag === 0);
    expect((await worker.call('overview')).problems).toEqual([]);
    await worker.close();
    await emit();
    expect((await store.mmmq('status')).output).toMatch(
      /mailer.from.shop runs on no live node, with 1 message waiting\n +Start a worker with the handler mailer, which/,
    );
    expect((await store.mmmq('handlers')).output).toMatch(/^mailer +stopped +order.placed +shop +1 /m);
  });
});

import { isDeepStrictEqual } from 'node:util';
import { expect, it } from '@jest/globals';
import { Injectable } from '@nestjs/common';
import type { FoundMessage, Outcome, SearchStep } from '../../src/foundation/admin-api/index.js';
import { MessageListener, Reject } from '../../src/clients/consumer/index.js';
import { Producer } from '../../src/clients/producer/index.js';
import { constantFrom, record, sample } from '../support/fast-check.js';
import { Gate } from '../support/gate.js';
import { type OperatedApplication, operatedStores, STORES } from '../support/operated-application.js';
import { untilTrue } from '../support/until.js';

const ORDERS = ['topic', 'key', 'none'] as const;
const HOUR_MS = 3_600_000;
/** So many failing keys no longer fit the checkpoint, and are parked. */
const PARKED_KEYS = 110;

type Order = (typeof ORDERS)[number];
interface Plan {
  readonly key: string | undefined;
  readonly fate: 'succeeds' | 'rejects' | 'throws' | 'hangs';
}

const newStore = operatedStores();
const drawn: Plan[] = await sample(
  record({
    key: constantFrom(undefined, ...'abcdefghijkl'),
    fate: constantFrom('succeeds', 'succeeds', 'succeeds', 'succeeds', 'rejects', 'throws', 'hangs'),
  }),
  { numRuns: 80, unbiased: true },
);

/** A listener for each order of delivery, which records what it has really done. */
class Listeners {
  readonly plans: Plan[] = [];
  readonly did: Record<Order, Outcome[]> = { topic: [], key: [], none: [] };
  readonly release = new Gate();
  isFixed = false;

  get providers() {
    return ORDERS.map((order) => {
      const handle = (index: number) => this.handle(this.did[order], index);
      @Injectable()
      class Listener {
        @MessageListener('orders', { name: order })
        on({ index }: { index: number }) {
          return handle(index);
        }
      }
      return Listener;
    });
  }

  /** Whether each waiting message is behind an unfinished one. */
  get isSettled(): boolean {
    const follows = (order: Order, { key }: Plan, other: Plan) =>
      order === 'topic' || (order === 'key' && key !== undefined && key === other.key);
    const isHeld = (order: Order, index: number) =>
      this.did[order]
        .slice(0, index)
        .some((did, at) => ['running', 'retrying'].includes(did) && follows(order, this.plans[index], this.plans[at]));
    return ORDERS.every((order) => this.did[order].every((did, index) => did !== 'waiting' || isHeld(order, index)));
  }

  async publish({ app }: OperatedApplication, plans: readonly Plan[]): Promise<void> {
    for (const order of ORDERS) this.did[order].push(...plans.map(() => 'waiting' as const));
    const producer = app.get(Producer);
    await Promise.all(
      plans.map((plan) => producer.produce('orders', { index: this.plans.push(plan) - 1 }, { key: plan.key })),
    );
  }

  private async handle(did: Outcome[], index: number): Promise<void> {
    const fate = this.isFixed ? 'succeeds' : this.plans[index].fate;
    did[index] = fate === 'rejects' ? 'dead-letter' : fate === 'throws' ? 'retrying' : 'running';
    if (fate === 'rejects') throw new Reject('no such customer');
    if (fate === 'throws') throw new Error('the ledger is locked');
    if (fate === 'hangs') await this.release.opened;
    did[index] = 'handled';
  }
}

function outcomesIn({ items }: SearchStep) {
  const told = { topic: [], key: [], none: [] };
  for (const { offset, outcomes } of items.filter(({ kind }) => kind === 'message') as FoundMessage[])
    for (const { dispatcher, outcome } of outcomes) told[dispatcher][offset] = outcome;
  return told;
}

it.each(STORES)(
  'tells on every node of %s what the listeners really did, in every order',
  async (kind) => {
    const store = await newStore(kind);
    const listeners = new Listeners();
    const delivery = { concurrency: 64, timeoutMs: HOUR_MS, backoff: { initialMs: HOUR_MS, maxMs: HOUR_MS } };
    const events = { listeners: Object.fromEntries(ORDERS.map((order) => [order, { ...delivery, order }])) };
    const worker = await store.start({ events, jobs: false }, { providers: listeners.providers });
    const other = await store.startOther();

    /** A report may be late, but even then no message may look handled before it is. */
    async function expectTruth(): Promise<void> {
      for (const node of [worker, other]) {
        let told;
        let early: string[] = [];
        await untilTrue(async () => {
          told = outcomesIn(await node.find({ text: 'index', limit: 500 }));
          early = ORDERS.flatMap((order) =>
            listeners.did[order].flatMap((did, at) =>
              told[order][at] === 'handled' && did !== 'handled' ? `${order} ${at}` : [],
            ),
          );
          return early.length > 0 || (listeners.isSettled && isDeepStrictEqual(told, listeners.did));
        }).finally(() => expect({ early, told }).toEqual({ early: [], told: listeners.did }));
      }
    }

    async function redrive(): Promise<void> {
      for (const order of ORDERS) await other.call(`dispatchers/${order}/redrives`, { all: true });
      await untilTrue(async () => (await other.call('jobs')).items.every(({ state }) => state === 'done'));
    }

    try {
      const fates = ['succeeds', 'rejects', 'hangs'] as const;
      await listeners.publish(worker, [...fates.map((fate) => ({ key: 'a', fate })), ...drawn.slice(0, 50)]);
      await expectTruth();
      expect(new Set(listeners.did.key).size).toBe(5);
    } finally {
      listeners.release.open();
    }
    const failing = Array.from({ length: PARKED_KEYS }, (_, index): Plan => ({ key: `p${index}`, fate: 'throws' }));
    const behind = failing.slice(0, 10).map(({ key }): Plan => ({ key, fate: 'succeeds' }));
    await listeners.publish(worker, [...failing, ...behind]);
    await expectTruth();
    await listeners.publish(worker, drawn.slice(50));
    await redrive();
    await expectTruth();
    listeners.isFixed = true;
    await redrive();
    await expectTruth();
    expect(listeners.did.key).not.toContain('dead-letter');

    await other.close();
    await worker.close();
    const { output } = await store.mmmq('find', 'index', '--limit', '500', '--json');
    expect(outcomesIn(JSON.parse(output))).toEqual(listeners.did);
  },
  180_000,
);

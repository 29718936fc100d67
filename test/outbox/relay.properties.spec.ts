import assert from 'node:assert/strict';
import { describe, expect, it } from '@jest/globals';
import { DeliveryState, deliveryTransition } from '../../src/integrations/outbox/relay/index.js';
import { parkStatement } from '../../src/integrations/outbox/relay/sql/park.statement.js';
import { triageStatement } from '../../src/integrations/outbox/relay/sql/triage.statement.js';
import * as fc from '../support/fast-check.js';
import { outboxes, type OutboxFixture } from '../support/outbox-fixture.js';
import { ManualWorker } from '../support/outbox-worker.js';
import { ModelOutbox, RESOLVED, STOPPED, type Held } from './support/model-outbox.js';

/** `MMMQ_OUTBOX_RUNS=1000 npm run jest -- test/outbox/relay.properties` for a longer run. */
const RUNS = Number(process.env['MMMQ_OUTBOX_RUNS'] ?? 40);
const WORKERS = 3;
const SCOPES = ['a', 'b', 'c'];

type Step =
  | { readonly does: 'append'; readonly scope: string | undefined }
  | { readonly does: 'claim'; readonly worker: number; readonly heads: number }
  /** All workers concurrently. */
  | { readonly does: 'claim together' }
  | {
      readonly does: 'settle';
      readonly pick: number;
      readonly state: 'DELIVERY_RECORDED' | 'RETRY_WAIT' | 'EXHAUSTED' | 'HOLD';
    }
  | { readonly does: 'renew'; readonly pick: number }
  | { readonly does: 'expire'; readonly pick: number }
  | { readonly does: 'hold' | 'requeue' | 'skip'; readonly pick: number }
  | { readonly does: 'triage' | 'park' | 'retain' };

const pick = fc.nat(1000);
const steps: fc.Arbitrary<Step[]> = fc.array(
  fc.oneof(
    { weight: 4, arbitrary: fc.constantFrom(...SCOPES, undefined).map((scope): Step => ({ does: 'append', scope })) },
    {
      weight: 4,
      arbitrary: fc.record({
        does: fc.constant('claim' as const),
        worker: fc.nat(WORKERS - 1),
        heads: fc.integer({ min: 1, max: 3 }),
      }),
    },
    { weight: 1, arbitrary: fc.constant<Step>({ does: 'claim together' }) },
    {
      weight: 5,
      arbitrary: fc.record({
        does: fc.constant('settle' as const),
        pick,
        state: fc.constantFrom(
          'DELIVERY_RECORDED' as const,
          'DELIVERY_RECORDED' as const,
          'RETRY_WAIT' as const,
          'EXHAUSTED' as const,
          'HOLD' as const,
        ),
      }),
    },
    { weight: 1, arbitrary: pick.map((number): Step => ({ does: 'renew', pick: number })) },
    { weight: 2, arbitrary: pick.map((number): Step => ({ does: 'expire', pick: number })) },
    {
      weight: 2,
      arbitrary: fc.record({ does: fc.constantFrom('hold' as const, 'requeue' as const, 'skip' as const), pick }),
    },
    { weight: 2, arbitrary: fc.constantFrom<Step>({ does: 'triage' }, { does: 'park' }, { does: 'retain' }) },
  ),
  { minLength: 5, maxLength: 50 },
);

/** Applies each step to the database and the model, and compares them. */
class Comparison {
  readonly model = new ModelOutbox();
  private readonly held: Held[] = [];

  constructor(
    private readonly outbox: OutboxFixture,
    private readonly workers: readonly ManualWorker[],
    private readonly admin: ManualWorker,
  ) {}

  async take(step: Step): Promise<void> {
    switch (step.does) {
      case 'append': {
        const { eventId, scope, sequence } = this.model.append(step.scope);
        await this.outbox.append(scope === undefined ? { eventId } : { eventId, scope, sequence });
        return;
      }
      case 'claim':
        return this.claimed(await this.claim(this.workers[step.worker] as ManualWorker, step.heads));
      case 'claim together': {
        for (const rows of await Promise.all(this.workers.map((worker) => this.claim(worker, 2)))) this.claimed(rows);
        return;
      }
      case 'settle':
        return this.settle(step.pick, step.state);
      case 'renew': {
        const held = this.held[step.pick % this.held.length];
        if (held !== undefined) assert.equal(await held.worker.renew(held.row), this.model.holds(held));
        return;
      }
      case 'expire':
        return this.expire(step.pick);
      case 'triage':
        await this.admin.client.query(triageStatement);
        return;
      case 'park':
        await this.admin.client.query(parkStatement);
        return;
      case 'retain':
        return this.retain();
      default:
        return this.operate(step.does, step.pick);
    }
  }

  private async claim(worker: ManualWorker, heads: number): Promise<Held[]> {
    return (await worker.claim({ heads, maximumAttempts: 10_000 })).map((row) => ({ worker, row }));
  }

  private claimed(held: readonly Held[]): void {
    for (const each of held) {
      this.model.claimed(each.row);
      this.held.push(each);
    }
  }

  private async settle(
    number: number,
    state: 'DELIVERY_RECORDED' | 'RETRY_WAIT' | 'EXHAUSTED' | 'HOLD',
  ): Promise<void> {
    const held = this.held[number % this.held.length];
    if (held === undefined) return;
    const holds = this.model.holds(held);
    assert.equal(await held.worker.finish(held.row, state), holds);
    if (!holds) return;
    const delivery = this.model.of(held.row.event_id);
    Object.assign(delivery, { state, token: undefined });
    if (state === 'DELIVERY_RECORDED') this.model.recorded.push(delivery);
  }

  private async expire(number: number): Promise<void> {
    const claimed = this.model.deliveries.filter(({ state }) => state === 'CLAIMED');
    const delivery = claimed[number % claimed.length];
    if (delivery === undefined) return;
    await this.outbox.expireClaims(delivery.eventId);
    delivery.isExpired = true;
  }

  private async operate(does: 'hold' | 'requeue' | 'skip', number: number): Promise<void> {
    const fit: readonly DeliveryState[] = does === 'hold' ? ['READY', 'RETRY_WAIT', 'EXHAUSTED'] : STOPPED;
    const deliveries = this.model.deliveries.filter(({ state }) => fit.includes(state));
    const delivery = deliveries[number % deliveries.length];
    if (delivery === undefined) return;
    const { client } = this.admin;
    const { eventId } = delivery;
    await client.query('BEGIN');
    if (does === 'requeue') {
      await client.query(
        `UPDATE outbox_delivery SET authority_status = 'SUPERSEDED', superseded_by_generation = ` +
          `delivery_generation + 1 WHERE event_id = $1 AND authority_status = 'CURRENT'`,
        [eventId],
      );
      await client.query(
        `INSERT INTO outbox_delivery (event_id, delivery_generation, dispatch_profile_id, logical_destination_id,
           destination_binding_revision, scope_key, aggregate_sequence, aggregate_event_index, state, eligible_at,
           created_at, automatic_attempt_deadline, updated_at)
         SELECT event_id, superseded_by_generation, dispatch_profile_id, logical_destination_id,
           destination_binding_revision, scope_key, aggregate_sequence, aggregate_event_index, 'READY',
           clock_timestamp(), clock_timestamp(), automatic_attempt_deadline, clock_timestamp()
         FROM outbox_delivery WHERE event_id = $1 ORDER BY delivery_generation DESC LIMIT 1`,
        [eventId],
      );
      Object.assign(delivery, { generation: delivery.generation + 1, state: DeliveryState.READY, attempts: 0 });
    } else {
      const state = does === 'hold' ? deliveryTransition.hold(delivery.state) : deliveryTransition.skip(delivery.state);
      const { rows } = await client.query<{ readonly scope_key: string | null }>(
        `UPDATE outbox_delivery SET state = $2, eligible_at = NULL, next_attempt_at = NULL,
          terminal_at = clock_timestamp(), row_version = row_version + 1
         WHERE event_id = $1 AND authority_status = 'CURRENT' RETURNING scope_key`,
        [eventId, state],
      );
      if (does === 'skip') await this.admin.promote(rows[0]?.scope_key ?? null);
      delivery.state = state;
    }
    await client.query('COMMIT');
  }

  /** Deletes resolved events, as retention does. */
  private async retain(): Promise<void> {
    const { client } = this.admin;
    await client.query('BEGIN');
    await client.query(`SET LOCAL mmmq.outbox_retention = 'on'`);
    await client.query(
      'CREATE TEMP TABLE gone ON COMMIT DROP AS SELECT event_id FROM outbox_delivery WHERE authority_status = ' +
        `'CURRENT' AND state = ANY ($1)`,
      [RESOLVED],
    );
    for (const table of ['outbox_delivery_attempt_observation', 'outbox_delivery', 'outbox_event']) {
      await client.query(`DELETE FROM ${table} WHERE event_id IN (SELECT event_id FROM gone)`);
    }
    await client.query('COMMIT');
    const left = this.model.deliveries.filter(({ state }) => !RESOLVED.includes(state));
    this.model.deliveries.splice(0, this.model.deliveries.length, ...left);
  }

  async expectSame(): Promise<void> {
    const { rows } = await this.admin.client.query(
      'SELECT event_id, delivery_generation, state, publication_attempt_count, ' +
        `claim_token FROM outbox_delivery WHERE authority_status = 'CURRENT' ORDER BY event_id`,
    );
    const expected = this.model.deliveries.map(({ eventId, generation, state, attempts, token }) => ({
      event_id: eventId,
      delivery_generation: generation,
      state,
      publication_attempt_count: attempts,
      claim_token: state === 'CLAIMED' ? token : null,
    }));
    assert.deepEqual(
      rows,
      expected.sort((one, other) => (one.event_id < other.event_id ? -1 : 1)),
    );
  }

  /** Runs until nothing is claimable. The remaining rows are stopped or blocked by a stopped row. */
  async drain(): Promise<void> {
    for (const delivery of this.model.deliveries) delivery.isExpired = delivery.state === 'CLAIMED';
    await this.outbox.expireClaims();
    for (let idle = 0; idle < 2;) {
      await this.take({ does: 'triage' });
      await this.take({ does: 'park' });
      const from = this.held.length;
      await this.take({ does: 'claim', worker: 0, heads: 3 });
      idle = this.held.length === from ? idle + 1 : 0;
      for (let place = from; place < this.held.length; place += 1) await this.settle(place, 'DELIVERY_RECORDED');
    }
    assert.deepEqual(this.model.claimable, []);
  }
}

const newOutbox = outboxes();

describe('an outbox with several workers and an operator', () => {
  it('matches its model: no out-of-order or double claim, no stale outcome, no lost event [O63]', async () => {
    const outbox = await newOutbox();
    const workers = await Promise.all(
      Array.from({ length: WORKERS }, async (_, index) => new ManualWorker(await outbox.connect(), `w${index}`)),
    );
    const admin = new ManualWorker(await outbox.connect(), 'admin');
    await fc.assert(
      fc.property(steps, async (run) => {
        await admin.client.query('BEGIN');
        await admin.client.query(`SET LOCAL mmmq.outbox_retention = 'on'`);
        for (const table of ['attempt_observation', ''])
          await admin.client.query(`DELETE FROM outbox_delivery${table === '' ? '' : `_${table}`}`);
        await admin.client.query('DELETE FROM outbox_event');
        await admin.client.query('DELETE FROM outbox_scope_wake');
        await admin.client.query('COMMIT');

        const comparison = new Comparison(outbox, workers, admin);
        for (const step of run) {
          await comparison.take(step);
          await comparison.expectSame();
        }
        expect((await outbox.backlog()).lostHeads).toBe(0);
        await comparison.drain();
        await comparison.expectSame();
        for (const scope of SCOPES) {
          const sequences = comparison.model.recorded
            .filter((delivery) => delivery.scope === scope)
            .map(({ sequence }) => sequence);
          expect(sequences).toEqual(sequences.toSorted((one, other) => one - other));
        }
      }),
      { numRuns: RUNS },
    );
  }, 300_000);
});

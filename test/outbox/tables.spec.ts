import { beforeEach, describe, expect, it } from '@jest/globals';
import { outboxes, type OutboxFixture } from '../support/outbox-fixture.js';

const newOutbox = outboxes();
const CHECK = '23514';
const FOREIGN_KEY = '23503';
const NOT_NULL = '23502';
const UNIQUE = '23505';

/** SQL that inserts a copy of the existing event with these differences. */
const eventWith = (differences: object): string => {
  const values = JSON.stringify({ event_id: 'other', aggregate_sequence: 2, ...differences });
  return `INSERT INTO outbox_event SELECT (jsonb_populate_record(e, '${values}')).* FROM outbox_event e`;
};
/** SQL that inserts a copy of the existing delivery with these differences. */
const deliveryWith = (differences: object): string =>
  'INSERT INTO outbox_delivery SELECT (jsonb_populate_record(d, ' +
  `'${JSON.stringify({ delivery_generation: 2, ...differences })}')).* FROM outbox_delivery d`;
const attemptOf = (eventId: string): string =>
  `INSERT INTO outbox_delivery_attempt_observation
     (event_id, delivery_generation, publication_attempt_id, observation_type, destination_binding_revision,
     observed_at)
   VALUES ('${eventId}', 1, '00000000-0000-4000-8000-000000000000', 'ATTEMPT_ADMITTED', 'b1', now())`;

describe('the outbox tables', () => {
  let outbox: OutboxFixture;
  beforeEach(async () => {
    outbox = await newOutbox();
    await outbox.append({ eventId: 'one', scope: 'a', sequence: 1 });
  });

  it('accept a second valid event and delivery [O58]', async () => {
    await outbox.query(eventWith({}));
    await outbox.query(deliveryWith({ event_id: 'other', delivery_generation: 1, aggregate_sequence: 2 }));
    await outbox.query(attemptOf('other'));
    expect(await outbox.deliveries()).toHaveLength(2);
  });

  it.each([
    ['an event without a tenant scope [C20]', eventWith({ tenant_scope: null }), NOT_NULL],
    ['an event with an empty tenant scope [C21]', eventWith({ tenant_scope: '' }), CHECK],
    ['a duplicate position in an aggregate [C23]', eventWith({ aggregate_sequence: 1 }), UNIQUE],
    ['a sequence without an event index', eventWith({ aggregate_event_index: null }), CHECK],
    ['a duplicate event id', eventWith({ event_id: 'one' }), UNIQUE],
    ['an event id with invalid characters', eventWith({ event_id: 'é' }), CHECK],
    ['a partition key that is not a hash', eventWith({ partition_key_text: 'o-1' }), CHECK],
    ['an invalid envelope hash', eventWith({ envelope_sha256: 'F'.repeat(64) }), CHECK],
    ['a second current generation [O89]', deliveryWith({}), UNIQUE],
    ['a delivery without an event', deliveryWith({ event_id: 'none', aggregate_sequence: 2 }), FOREIGN_KEY],
    [
      'a superseded generation without its successor',
      `UPDATE outbox_delivery SET authority_status = 'SUPERSEDED'`,
      CHECK,
    ],
    ['a claim without a token', `UPDATE outbox_delivery SET state = 'CLAIMED'`, CHECK],
    [
      'a recorded delivery without a timestamp',
      `UPDATE outbox_delivery SET state = 'DELIVERY_RECORDED', terminal_at = now(), eligible_at = NULL`,
      CHECK,
    ],
    ['an attempt without a delivery', attemptOf('none'), FOREIGN_KEY],
    [
      'deleting an event that has a delivery [O106]',
      `SET mmmq.outbox_retention = 'on'; DELETE FROM outbox_event`,
      FOREIGN_KEY,
    ],
  ])('reject %s [O59]', async (_, statement, code) => {
    await expect(outbox.query(statement)).rejects.toMatchObject({ code });
  });

  it.each([
    ['UPDATE outbox_event SET contract_id = contract_id'],
    ['DELETE FROM outbox_event'],
    ['TRUNCATE outbox_event CASCADE'],
    ['UPDATE outbox_delivery_attempt_observation SET failure_class = NULL'],
    ['DELETE FROM outbox_delivery_attempt_observation'],
    ['TRUNCATE outbox_delivery_attempt_observation'],
  ])('are protected from %s [O54]', async (statement) => {
    await outbox.query(attemptOf('one'));
    await expect(outbox.query(statement)).rejects.toMatchObject({ code: 'MQ001' });
  });

  it.each([
    ['its maximum age', { maximumAgeMs: 1000, horizonMs: 5000 }],
    ['its horizon', { maximumAgeMs: 5000, horizonMs: 1000 }],
  ])("set the first generation's deadline to the event's creation time plus %s [O74]", async (_, bounds) => {
    await outbox.append({ eventId: 'bounded', ...bounds });
    const [row] = await outbox.query(
      `SELECT (extract(epoch FROM d.automatic_attempt_deadline - e.created_at) * 1000)::integer AS ms
       FROM outbox_delivery d JOIN outbox_event e USING (event_id) WHERE event_id = 'bounded'`,
    );
    expect(row).toEqual({ ms: 1000 });
  });
});

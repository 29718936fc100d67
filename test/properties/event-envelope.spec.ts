import { describe, expect, it } from '@jest/globals';
import {
  ContractCatalogue,
  envelopeHashOf,
  EventEncoder,
  EventReader,
  partitionKeyOf,
  type OrderingScope,
} from '../../src/foundation/contracts/index.js';
import * as fc from '../support/fast-check.js';
import { orderPlaced, ORDERS_BINDING } from '../support/order-contract.js';

const CONTRACT = orderPlaced({ maximumPayloadBytes: 65_536, maximumEnvelopeBytes: 65_536 });

const payload = fc.record(
  {
    orderId: fc.string({ unit: 'grapheme', minLength: 1, maxLength: 15 }),
    quantity: fc.integer({ min: 1, max: 1000 }),
    note: fc.string({ unit: 'binary', maxLength: 99 }),
  },
  { requiredKeys: ['orderId', 'quantity'] },
);
const aggregate = fc.record({
  type: fc.stringMatching(/^[A-Za-z0-9][A-Za-z0-9._:-]{0,20}$/),
  id: fc.string({ unit: 'grapheme-ascii', minLength: 1, maxLength: 50 }),
  sequence: fc.nat(),
  eventIndex: fc.nat({ max: 9 }),
});
const scope: fc.Arbitrary<OrderingScope> = fc.record({
  tenantScope: fc.string(),
  logicalDestinationId: fc.string(),
  aggregateType: fc.string(),
  aggregateId: fc.string(),
});

async function both(): Promise<readonly [EventEncoder, EventReader]> {
  const catalogue = await ContractCatalogue.compile({
    produces: [CONTRACT],
    bindings: [{ ...ORDERS_BINDING, maximumEnvelopeBytes: 65_536 }],
  });
  return [new EventEncoder(catalogue), new EventReader(catalogue)];
}

describe('envelopes', () => {
  it('round-trip, and are rejected or get a different hash if a byte changes [C64]', async () => {
    const [encoder, reader] = await both();
    await fc.assert(
      fc.property(payload, aggregate, fc.nat(), fc.integer({ min: 0, max: 255 }), (content, about, place, byte) => {
        const event = encoder.encode({
          contract: CONTRACT,
          payloadVersion: 1,
          aggregate: about,
          correlationId: 'c',
          payload: content,
        });
        const outcome = reader.parseEnvelope(event.envelope, {
          eventId: event.eventId,
          partitionKey: event.partitionKey,
        });
        expect(outcome).toEqual({
          kind: 'EVENT',
          event: expect.objectContaining({ payload: JSON.parse(JSON.stringify(content)) as unknown, aggregate: about }),
        });
        const damaged = Buffer.from(event.envelope);
        damaged[place % damaged.length] = byte;
        const read = reader.parseEnvelope(damaged);
        if (!damaged.equals(event.envelope) && read.kind === 'EVENT')
          expect(read.event.envelopeSha256).not.toBe(event.envelopeSha256);
      }),
      { numRuns: 500 },
    );
  });

  it('of different ordering scopes have different partition keys, however the parts are split [C17]', async () => {
    await fc.assert(
      fc.property(scope, scope, (one, other) => {
        const isSame = (Object.keys(one) as (keyof OrderingScope)[]).every((member) => one[member] === other[member]);
        expect(partitionKeyOf(one) === partitionKeyOf(other)).toBe(isSame);
        const { tenantScope, logicalDestinationId } = one;
        const moved = { ...one, tenantScope: tenantScope + logicalDestinationId, logicalDestinationId: '' };
        expect(partitionKeyOf(moved) === partitionKeyOf(one)).toBe(logicalDestinationId === '');
      }),
    );
  });

  it('with different bytes have different hashes', async () => {
    await fc.assert(
      fc.property(fc.uint8Array(), fc.uint8Array(), (one, other) =>
        expect(envelopeHashOf(Buffer.from(one)) === envelopeHashOf(Buffer.from(other))).toBe(
          Buffer.from(one).equals(other),
        ),
      ),
    );
  });
});

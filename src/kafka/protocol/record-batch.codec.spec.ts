import { describe, expect, it } from '@jest/globals';
import { createRecordsBatch, NumericMap, Reader, readRecordsBatch, type MessageRecord } from '@platformatic/kafka';
import * as fc from '../../../test/support/fast-check.js';
import type { KafkaRecord } from './kafka-protocol.port.js';
import { BATCH_HEADER_BYTES, batchBytesOf, encodeBatch, encodeRecord, recordBytes } from './record-batch.codec.js';

const SESSION = { producerId: 4711n, producerEpoch: 3 };

const bytes = fc.uint8Array({ maxLength: 300 }).map((array) => Buffer.from(array));
const text = fc.string({ unit: 'binary', maxLength: 100 });
const record: fc.Arbitrary<KafkaRecord> = fc.record({
  key: fc.option(text),
  value: bytes,
  headers: fc.array(fc.tuple(text, text), { maxLength: 4 }),
  // Deltas stay within 31 bits: the library encodes larger ones incorrectly.
  timestampMs: fc.integer({ min: 1_700_000_000_000, max: 1_702_000_000_000 }),
});

/** Encodes with the library and resets its leader epoch of 0, which brokers ignore and the checksum excludes. */
function byTheLibrary(records: readonly KafkaRecord[], firstSequence: number): Buffer {
  const messages = records.map(({ key, value, headers, timestampMs }) => ({
    topic: 't',
    partition: 0,
    ...(key === null ? {} : { key: Buffer.from(key) }),
    value,
    headers: new Map(headers.map(([name, header]) => [Buffer.from(name), Buffer.from(header)])),
    timestamp: BigInt(timestampMs),
  })) as MessageRecord[];
  const batch = createRecordsBatch(messages, {
    ...SESSION,
    sequences: new NumericMap([['t:0', firstSequence]]),
  }).buffer;
  batch.writeInt32BE(-1, 12);
  return batch;
}

describe('record batch codec', () => {
  it('produces the same bytes as the library', async () => {
    await fc.assert(
      fc.property(
        fc.array(record, { minLength: 1, maxLength: 150 }),
        fc.nat({ max: 2 ** 31 - 200 }),
        (records, firstSequence) => {
          const batch = encodeBatch(records.map(encodeRecord), SESSION, firstSequence);
          expect(batch.equals(byTheLibrary(records, firstSequence))).toBe(true);
        },
      ),
      { numRuns: 200 },
    );
  });

  it('produces a batch of the predicted size', async () => {
    await fc.assert(
      fc.property(fc.array(record.map(encodeRecord), { minLength: 1, maxLength: 150 }), (records) => {
        const base = records[0]?.timestampMs ?? 0;
        const sizes = records.map((one, place) => recordBytes(one, place, one.timestampMs - base));
        expect(encodeBatch(records, SESSION, 0).length).toBe(
          sizes.reduce((sum, size) => sum + size, BATCH_HEADER_BYTES),
        );
        for (const one of records) expect(encodeBatch([one], SESSION, 0).length).toBe(batchBytesOf(one));
      }),
      { numRuns: 100 },
    );
  });

  it('preserves a null key, repeated header names and timestamps before the first', () => {
    const headers = [
      ['a', '1'],
      ['a', '2'],
    ] as const;
    const records: KafkaRecord[] = [
      { key: null, value: Buffer.from('x'), headers, timestampMs: 1_700_000_000_000 },
      { key: '', value: Buffer.alloc(0), headers: [], timestampMs: 1_500_000_000_000 },
    ];
    const read = readRecordsBatch(Reader.from(encodeBatch(records.map(encodeRecord), SESSION, 7)));
    expect(read).toMatchObject({
      firstSequence: 7,
      producerId: 4711n,
      producerEpoch: 3,
      lastOffsetDelta: 1,
      maxTimestamp: 1_700_000_000_000n,
    });
    expect(read.records[0]).toMatchObject({
      key: null,
      headers: [
        [Buffer.from('a'), Buffer.from('1')],
        [Buffer.from('a'), Buffer.from('2')],
      ],
    });
    expect(read.records[1]).toMatchObject({
      key: Buffer.alloc(0),
      value: Buffer.alloc(0),
      timestampDelta: -200_000_000_000n,
    });
  });
});

import { describe, expect, it } from '@jest/globals';
import { crc32c } from '@node-rs/crc32';
import { seededRandom } from '../../../test/crash/seeded-random.js';
import { damaged } from '../../../test/kafka/support/damage.js';
import { BATCH_LAYOUT as AT, encodeBatch, encodeRecord, WireReader, WireWriter } from '../protocol/index.js';
import { fetchRequest } from './fetch.requests.js';
import { decodeBatches, type AbortedTransaction } from './record-batch.decoder.js';

const TRANSACTIONAL = 0x10;
const MARKER = 0x30;

function signed(batch: Buffer): Buffer {
  if (batch.length > AT.CHECKED_FROM) batch.writeUInt32BE(crc32c(batch.subarray(AT.CHECKED_FROM)), AT.CRC_AT);
  return batch;
}

function batchAt(offset: number, keys: readonly (string | Buffer)[], attributes = 0, producerId = 1n): Buffer {
  const headers = [['h', null] as const, ['é', 'v'] as const];
  const records = keys.map((key) => encodeRecord({ key, value: Buffer.from('value'), headers, timestampMs: 5 }));
  const batch = encodeBatch(records, { producerId, producerEpoch: 0 }, 0);
  batch.writeBigInt64BE(BigInt(offset), 0);
  batch.writeInt16BE(attributes, AT.ATTRIBUTES_AT);
  return signed(batch);
}

function decoded(batches: Buffer[], from = 0, aborted: AbortedTransaction[] = [], maxBytes = 1e6): unknown[] {
  const { records, nextOffset, unreadable } = decodeBatches(Buffer.concat(batches), from, aborted, maxBytes);
  return [records.map(({ key }) => String(key)).join(''), nextOffset, ...(unreadable ? [unreadable.kind] : [])];
}

describe('decodeBatches', () => {
  const [first, second] = [batchAt(0, ['a', 'b']), batchAt(2, ['c', 'd'])];

  it('starts inside a batch, and leaves a truncated one for the next fetch', () => {
    expect(decoded([first, second], 1)).toEqual(['bcd', 4]);
    expect(decoded([first, second.subarray(0, -1)])).toEqual(['ab', 2]);
  });

  it('stops at the size limit, after at least one batch', () => {
    expect(decoded([first, second], 0, [], 1)).toEqual(['ab', 2]);
  });

  it('stops before a batch with any checked byte changed', () => {
    for (let at = AT.CRC_AT; at < second.length; at += 1) {
      const changed = Buffer.from(second);
      changed[at] = (changed[at] as number) ^ 1;
      expect([at, ...decoded([first, changed, batchAt(4, ['e'])])]).toEqual([at, 'ab', 2, 'CHECKSUM']);
    }
  });

  it("drops a producer's batches from an aborted transaction's start to its marker", () => {
    const marker = (offset: number, type: number, producerId: bigint): Buffer =>
      batchAt(offset, [Buffer.from([0, 0, 0, type])], MARKER, producerId);
    const batches = [
      batchAt(0, ['a'], TRANSACTIONAL),
      marker(1, 1, 1n),
      batchAt(2, ['X'], TRANSACTIONAL),
      batchAt(3, ['b'], TRANSACTIONAL, 2n),
      batchAt(4, ['Y'], TRANSACTIONAL),
      marker(5, 0, 1n),
      batchAt(6, ['c'], TRANSACTIONAL),
      marker(7, 1, 2n),
    ];
    const aborted = [{ producerId: 1n, firstOffset: 2 }];
    expect(decoded(batches, 0, aborted)).toEqual(['abc', 8]);
    expect(decoded(batches.slice(4), 4, aborted)).toEqual(['c', 8]);
  });

  it('never throws, and keeps offsets in order, for damage under a valid checksum', () => {
    const random = seededRandom(1);
    const kinds = new Set<string>();
    for (let round = 0; round < 5000; round += 1) {
      const bytes = Buffer.concat([first, signed(damaged(second, random))]);
      const { records, nextOffset, unreadable } = decodeBatches(bytes, 0, [{ producerId: 1n, firstOffset: 0 }], 1e6);
      const offsets = [...records.map(({ offset }) => offset), nextOffset];
      const isOrdered = offsets.every(
        (offset, index) => Number.isSafeInteger(offset) && offset > (offsets[index - 1] ?? -1),
      );
      kinds.add(isOrdered && records.length >= 2 ? (unreadable?.kind ?? 'read') : `wrong in round ${round}`);
    }
    expect([...kinds].sort()).toEqual(['CHECKSUM', 'MALFORMED', 'read']);
  });
});

it('reads a Fetch response, or throws a RangeError for a damaged one', () => {
  const request = fetchRequest([], { isolation: 'read_committed', maxWaitMs: 0, maxBytes: 1 });
  const body = new WireWriter().int32(0).int16(0).int32(0).int32(1).string('t').int32(1).int32(3).int16(0);
  const response = body.int64(9).int64(8).int64(1).int32(1).int64(7).int64(2).bytes(Buffer.from('x')).toBuffer();
  expect(request.read(new WireReader(response)).partitions).toMatchObject([
    { topic: 't', partition: 3, lastStableOffset: 8, aborted: [{ producerId: 7n, firstOffset: 2 }] },
  ]);
  const random = seededRandom(1);
  const outcomes = new Set<string>();
  for (let round = 0; round < 2000; round += 1) {
    try {
      request.read(new WireReader(damaged(response, random)));
      outcomes.add('read');
    } catch (error) {
      outcomes.add((error as Error).name);
    }
  }
  expect([...outcomes].sort()).toEqual(['RangeError', 'read']);
});

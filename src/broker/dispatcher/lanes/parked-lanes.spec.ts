import { describe, expect, it } from '@jest/globals';
import { crc32c } from '@node-rs/crc32';
import { hashOfOffset } from '../../journal/index.js';
import { ParkedLanes } from './parked-lanes.js';

describe('ParkedLanes', () => {
  it.each(['k', 'customer-42', 'Zoë', '注文', '🙂', '\uffff'.repeat(85)])(
    'computes the stored digest from the CRC32C of the key in UTF-16LE: %#',
    (key) => {
      const parked = new ParkedLanes();
      parked.add(key, { head: 7, dueAt: 0, attempts: 1, unreadFrom: Infinity, unreadTo: -1 });
      expect(parked.digest).toBe(hashOfOffset(7, crc32c(Buffer.from(key, 'utf16le'))));
    },
  );
});

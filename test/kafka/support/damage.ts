import { below, type Random } from '../../crash/seeded-random.js';

/** A copy with a few bytes changed, and sometimes without its end. */
export function damaged(bytes: Buffer, random: Random): Buffer {
  const copy = Buffer.from(bytes);
  for (let changes = 1 + below(random, 3); changes > 0; changes -= 1)
    copy[below(random, copy.length)] = [0, 0x7f, 0x80, 0xff][below(random, 8)] ?? below(random, 256);
  return below(random, 5) === 0 ? copy.subarray(0, below(random, copy.length)) : copy;
}

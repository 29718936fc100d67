import { expect, it } from '@jest/globals';
import { RetryState } from './retry-state.js';

it('keeps a note whose previous copy has outlived the beginning of its round', () => {
  const copy = (round: number, original: number) =>
    ({ kind: 'note', of: 'd/t', note: { offset: 7 }, copy: [round, original] }) as never;
  // The trim of the round at offset 11 has deleted whole segments, up to offset 10.
  const state = new RetryState(10);
  for (const record of [copy(9, 0), { kind: 'compact' } as const, copy(11, 10)]) state.advance(record, 100);
  expect(state.recordOf('d/t', 7)).toBe(12);
});

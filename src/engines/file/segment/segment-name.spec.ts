import { describe, expect, it } from '@jest/globals';
import { offsetIndexFileName, parseSegmentName, segmentFileName } from './segment-name.js';

describe('segment file names', () => {
  it('encode the base offset in 19 digits and can be parsed', () => {
    expect(segmentFileName(1024)).toBe('0000000000000001024.mmm');
    expect(offsetIndexFileName(1024)).toBe('0000000000000001024.idx');
    expect(parseSegmentName('0000000000000001024.mmm')).toEqual({ baseOffset: 1024, kind: 'segment' });
    expect(parseSegmentName('0000000000000001024.idx')).toEqual({ baseOffset: 1024, kind: 'offset-index' });
  });

  it.each([
    '1024.mmm',
    'a0000000000000001024.mmm',
    '00000000000000001024.mmm',
    '0000000000000001024.mmm.bak',
    '0000000000000001024xmmm',
    '0000000000000001024.log',
    '',
  ])('do not include %j', (name) => {
    expect(parseSegmentName(name)).toBeUndefined();
  });
});

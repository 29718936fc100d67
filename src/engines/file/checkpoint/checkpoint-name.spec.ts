import { describe, expect, it } from '@jest/globals';
import { checkpointFileName, parseCheckpointFileName } from './checkpoint-name.js';

describe('checkpoint file name', () => {
  it('is built from the dispatcher name and parses back to it', () => {
    expect(checkpointFileName('order-dispatcher')).toBe('order-dispatcher.checkpoint');
    expect(parseCheckpointFileName('order-dispatcher.checkpoint')).toBe('order-dispatcher');
  });

  it.each([
    'order-dispatcher',
    'order-dispatcher.checkpoint.tmp',
    '.checkpoint',
    'order dispatcher.checkpoint',
    'dlq.x.checkpoint',
  ])('rejects %j', (name) => {
    expect(parseCheckpointFileName(name)).toBeUndefined();
  });
});

import { expect, it } from '@jest/globals';
import { Coalescer } from './coalescer.js';

it('gives callers that arrive during a run one later run, also after a failure', async () => {
  const later: Promise<string>[] = [];
  const coalescer: Coalescer<string, string> = new Coalescer(async (inputs) => {
    if (inputs[0] !== 'a') return inputs.join();
    later.push(coalescer.run('c'));
    await Promise.resolve();
    later.push(coalescer.run('d'));
    throw new Error(inputs.join());
  });
  await expect(Promise.all([coalescer.run('a'), coalescer.run('b')])).rejects.toThrow('a,b');
  expect(await Promise.all(later)).toEqual(['c,d', 'c,d']);
});

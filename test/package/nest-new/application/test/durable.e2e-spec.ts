import { useDurableHandlers } from '../src/durable-handlers';

it('restores the payloads of durable handlers', async () => {
  const { emitter, cqrs, failures } = await useDurableHandlers();

  expect(emitter).toEqual(['startup', 'emitAsync', 'shutdown', 'startup']);
  expect([cqrs, failures]).toEqual([['publish', 'publishAll', 'commit'], ['args[0].extra']]);
});

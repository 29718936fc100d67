import { Socket } from 'node:net';
import { jest } from '@jest/globals';

/**
 * Closes the next socket that this process connects, without an error. Such a socket emits only `close`.
 * @returns a function that tells whether that has happened
 */
export function closeNextSocket(when: 'connecting' | 'connected' = 'connecting'): () => boolean {
  let hasClosed = false;
  const spy = jest.spyOn(Socket.prototype, 'connect').mockImplementation(function (this: Socket, ...args) {
    spy.mockRestore();
    const close = (): void => void (hasClosed = this.destroy().destroyed);
    if (when === 'connecting') queueMicrotask(close);
    else this.once('connect', close);
    return this.connect(...args);
  });
  return () => hasClosed;
}

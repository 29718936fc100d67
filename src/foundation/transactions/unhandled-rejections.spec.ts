import { expect, it, jest } from '@jest/globals';
import { dropIfUnhandled } from './unhandled-rejections.js';

// Jest gives each spec a copy of `process`, so these changes reach no other.

it('passes on a rejection whose cause cannot be read', () => {
  const emit = jest.fn(() => true);
  Reflect.set(process, 'emit', emit);
  dropIfUnhandled(new Error('of a call'));
  const reason = {
    get cause(): never {
      throw new Error('not loaded');
    },
  };
  process.emit('unhandledRejection', reason, Promise.resolve());
  expect(emit).toHaveBeenCalledTimes(1);
});

it('does not fail a call if the application has locked process.emit', () => {
  Object.defineProperty(process, 'emit', { value: () => true, configurable: false });
  expect(() => dropIfUnhandled(new Error('of a call'))).not.toThrow();
});

import { describe, expect, it, jest } from '@jest/globals';
import { observeMethod } from './wrap-method.js';

describe('an observed method', () => {
  function observed() {
    class Emitter {
      emit(_event: string): unknown {
        return this;
      }
    }
    const [emitter, before] = [new Emitter(), jest.fn()];
    observeMethod(emitter, 'emit', before);
    return { Emitter, emitter, before };
  }

  it('keeps the this of a call', () => {
    const { emitter, before } = observed();
    const child = Object.create(emitter);

    expect(child.emit('order.paid')).toBe(child);
    expect(before.mock.calls).toEqual([['order.paid']]);
  });

  it('reaches a later spy on the prototype', () => {
    const { Emitter, emitter } = observed();
    const spy = jest.spyOn(Emitter.prototype, 'emit');
    emitter.emit('order.paid');

    expect(spy).toHaveBeenCalledWith('order.paid');
  });
});

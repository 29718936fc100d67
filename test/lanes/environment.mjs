import { AsyncLocalStorage } from 'node:async_hooks';
import vm from 'node:vm';
import { TestEnvironment } from 'jest-environment-node';
import './compile-cache.mjs';

/**
 * Jest creates an AsyncLocalStorage for each spec and never disables it. Node 20 visits every enabled one for each new
 * promise, so a worker would get slower with each spec.
 */
const storages = new Set();
const { run } = AsyncLocalStorage.prototype;
AsyncLocalStorage.prototype.run = function (...parameters) {
  storages.add(this);
  return run.apply(this, parameters);
};

/**
 * Jest's Node environment, with an ordinary global object. By default, every use of a global such as `Math` or `Buffer`
 * passes through an interceptor and a proxy, which makes loops many times slower than in production. Each spec still
 * has its own globals.
 */
export default class PlainGlobalsEnvironment extends TestEnvironment {
  constructor(config, context) {
    // Jest has no option for the kind of context.
    const { createContext } = vm;
    vm.createContext = () => createContext(vm.constants.DONT_CONTEXTIFY);
    try {
      super(config, context);
    } finally {
      vm.createContext = createContext;
    }
  }

  async teardown() {
    for (const storage of storages) storage.disable();
    storages.clear();
    await super.teardown();
  }
}

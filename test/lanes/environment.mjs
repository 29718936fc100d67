import vm from 'node:vm';
import { TestEnvironment } from 'jest-environment-node';
import './compile-cache.mjs';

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
}

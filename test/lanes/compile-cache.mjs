/*
 * Jest gives each spec its own context, and compiles every CommonJS module again for it: its own, Express, RxJS and
 * more. Here a worker compiles each once. A script can run in any context, and keeps the bytecode of the functions that
 * have been called. Each spec still runs the module itself, so specs share no state. Jest has no option for this.
 */
import vm from 'node:vm';

const { compileFunction } = vm;
const scripts = new Map();

vm.compileFunction = (code, parameters, options) => {
  // The callback for `import()` belongs to one spec, and a function's body cannot start with a hashbang.
  if (options?.parsingContext === undefined || /^#!|\bimport\s*\(/.test(code))
    return compileFunction(code, parameters, options);
  const { filename, parsingContext } = options;
  const head = `(function (${parameters.join()}) {`;
  const key = head + filename;
  if (scripts.get(key)?.code !== code)
    scripts.set(key, { code, script: new vm.Script(`${head}${code}\n})`, { filename, columnOffset: -head.length }) });
  return scripts.get(key).script.runInContext(parsingContext);
};

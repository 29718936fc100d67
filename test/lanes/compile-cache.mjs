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

/*
 * An ES module belongs to one context, so it cannot be shared in that way. V8's code cache still saves half of the time
 * that it takes to compile the module again.
 */
const { SourceTextModule } = vm;
const codeCaches = new Map();

vm.SourceTextModule = new Proxy(SourceTextModule, {
  construct(_, [code, options]) {
    // The callbacks for `import()` and `import.meta` belong to one spec.
    if (/\bimport\s*[(.]/.test(code)) return new SourceTextModule(code, options);
    const cached = codeCaches.get(options.identifier);
    try {
      if (cached?.code === code) return new SourceTextModule(code, { ...options, cachedData: cached.data });
    } catch (error) {
      // V8 rejects the cache after a spec has changed one of its flags.
      if (error.code !== 'ERR_VM_MODULE_CACHED_DATA_REJECTED') throw error;
    }
    const compiled = new SourceTextModule(code, options);
    codeCaches.set(options.identifier, { code, data: compiled.createCachedData() });
    return compiled;
  },
});

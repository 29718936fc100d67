/*
 * An import names a TypeScript file by its compiled name. Jest's `moduleNameMapper` can translate that too, but then
 * Jest resolves every relative import again for each spec. It caches a resolver's results.
 */
const { existsSync } = require('node:fs');
const { join } = require('node:path');

const RELATIVE_SCRIPT = /^\.{1,2}\/.*\.c?js$/;

module.exports = (specifier, options) => {
  const isSource = RELATIVE_SCRIPT.test(specifier) && !existsSync(join(options.basedir, specifier));
  return options.defaultResolver(isSource ? specifier.replace(/js$/, 'ts') : specifier, options);
};

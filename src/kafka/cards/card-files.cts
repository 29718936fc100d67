// CommonJS, because `require` of JSON works in both builds, under Jest and in every bundler.
import evidenceFile = require('./evidence.json');
import registryFile = require('./registry.json');

export const evidence: unknown = evidenceFile;
export const registry: unknown = registryFile;

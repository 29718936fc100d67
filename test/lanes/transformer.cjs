// Jest's cache key includes the project's configuration, so each lane would compile every file again. The key keeps
// the file's path and text, and the compiler's version and options.
const swc = require('@swc/jest');

exports.createTransformer = (swcOptions) => {
  const transformer = swc.createTransformer(swcOptions);
  const getCacheKey = (text, path, options) => transformer.getCacheKey(text, path, { ...options, configString: '' });
  return { ...transformer, getCacheKey };
};

import { readFileSync } from 'node:fs';
import { fileURLToPath } from 'node:url';
import { transformSync } from '@swc/core';
import jestConfig from '../../../jest.config.mjs';

/*
 * Node module hooks that load specs as Jest would: with the same compiler settings, and with Jest's functions taken
 * from its packages.
 */

const [[, [, options]]] = Object.entries(jestConfig.projects[0].transform);
const JEST_GLOBALS = new URL('jest-globals.mjs', import.meta.url).href;

export function resolve(specifier, context, next) {
  if (specifier === '@jest/globals') return { url: JEST_GLOBALS, shortCircuit: true };
  const isSource = /^\.{1,2}\/.*\.c?js$/.test(specifier) && context.parentURL?.endsWith('.ts');
  return next(isSource ? specifier.replace(/js$/, 'ts') : specifier, context);
}

export function load(url, context, next) {
  if (!/\.c?ts$/.test(url)) return next(url, context);
  const isCommonJs = url.endsWith('.cts');
  const filename = fileURLToPath(url);
  const { code } = transformSync(readFileSync(filename, 'utf8'), {
    ...options,
    ...(isCommonJs && { module: { ...options.module, type: 'commonjs' } }),
    filename,
    swcrc: false,
    sourceMaps: 'inline',
  });
  return { format: isCommonJs ? 'commonjs' : 'module', source: code, shortCircuit: true };
}

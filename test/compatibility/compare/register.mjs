// Node's module hooks for a program that runs on a chosen version of mmmq. They also compile TypeScript.
import { readFileSync } from 'node:fs';
import { registerHooks } from 'node:module';
import { fileURLToPath, pathToFileURL } from 'node:url';
import { transformSync } from '@swc/core';

const ENTRY = /^mmmq(\/[\w-]+)?$/;
/** A program may use a tool of the tests, and those import the source. */
const SOURCE = new URL('../../../src/index.js', import.meta.url).href;
const { exports } = JSON.parse(readFileSync(new URL('../../../package.json', import.meta.url), 'utf8'));
const NOT_FOUND = 'ERR_MODULE_NOT_FOUND';

function resolve(specifier, context, next) {
  if (context.conditions.includes('require')) return next(specifier, context);
  const root = process.env.COMPARED_MMMQ_ROOT;
  const isSource =
    specifier.startsWith('.') &&
    URL.canParse(specifier, context.parentURL) &&
    new URL(specifier, context.parentURL).href === SOURCE;
  const entry = ENTRY.exec(isSource ? 'mmmq' : specifier);
  const built = entry && exports[`.${entry[1] ?? ''}`]?.default;
  if (built && root !== undefined) return next(pathToFileURL(root + built.slice('./dist'.length)).href, context);
  try {
    return next(specifier, context);
  } catch (error) {
    if (error.code !== NOT_FOUND) throw error;
    try {
      if (specifier.startsWith('.')) return next(specifier.replace(/\.js$/, '.ts'), context);
      // A program outside the clone uses the clone's packages.
      return next(specifier, { ...context, parentURL: import.meta.url });
    } catch {
      throw error;
    }
  }
}

function load(url, context, next) {
  if (!/^file:.*\.m?ts$/.test(url)) return next(url, context);
  const filename = fileURLToPath(url);
  const { code } = transformSync(readFileSync(filename, 'utf8'), {
    filename,
    swcrc: false,
    jsc: {
      target: 'es2023',
      parser: { syntax: 'typescript', decorators: true },
      transform: { legacyDecorator: true, decoratorMetadata: true, useDefineForClassFields: false },
    },
    module: { type: 'es6' },
  });
  return { format: 'module', source: code, shortCircuit: true };
}

registerHooks({ resolve, load });

// Node's module hooks for a program that runs on a chosen version of mmmq. They also compile TypeScript.
import { readFile } from 'node:fs/promises';
import { fileURLToPath, pathToFileURL } from 'node:url';
import { transform } from '@swc/core';

const ENTRY = /^mmmq(\/[\w-]+)?$/;
/** A program may use a tool of the tests, and those import the source. */
const SOURCE = new URL('../../../src/index.js', import.meta.url).href;
const { exports } = JSON.parse(await readFile(new URL('../../../package.json', import.meta.url), 'utf8'));
const NOT_FOUND = 'ERR_MODULE_NOT_FOUND';

export async function resolve(specifier, context, next) {
  const root = process.env.COMPARED_MMMQ_ROOT;
  const isSource =
    specifier.startsWith('.') &&
    URL.canParse(specifier, context.parentURL) &&
    new URL(specifier, context.parentURL).href === SOURCE;
  const entry = ENTRY.exec(isSource ? 'mmmq' : specifier);
  const built = entry && exports[`.${entry[1] ?? ''}`]?.default;
  if (built && root !== undefined) return next(pathToFileURL(root + built.slice('./dist'.length)).href, context);
  try {
    return await next(specifier, context);
  } catch (error) {
    if (error.code !== NOT_FOUND) throw error;
    const other = specifier.startsWith('.')
      ? next(specifier.replace(/\.js$/, '.ts'), context)
      : // A program outside the clone uses the clone's packages.
        next(specifier, { ...context, parentURL: import.meta.url });
    return other.catch(() => Promise.reject(error));
  }
}

export async function load(url, context, next) {
  if (!/^file:.*\.m?ts$/.test(url)) return next(url, context);
  const filename = fileURLToPath(url);
  const { code } = await transform(await readFile(filename, 'utf8'), {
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

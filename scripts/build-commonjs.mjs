// Converts the ES modules in dist/ to CommonJS in dist/cjs/. That takes a fraction of the time of a second compilation.
import { copyFileSync, mkdirSync, readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { dirname, join, posix } from 'node:path';
import { transformSync } from '@swc/core';

/** Programs and the browser's files. Nothing requires them. */
const NOT_LIBRARY = /^(cjs\/|cli\/|console\/|server\/|main\.|app\.module\.)/;
const COPIED = /\.(cjs|json)$/;
const PACKAGE_IMPORT = /\bimport\("((?:@[\w.-]+\/)?\w[\w.-]*)(\/[^"]*)?"\)/g;
const IMPORT_ESM = 'import-esm.cjs';

const SWC_OPTIONS = {
  swcrc: false,
  jsc: { target: 'es2024', keepClassNames: true, preserveAllComments: true },
  module: { type: 'commonjs', importInterop: 'node' },
};

/**
 * @param modules the library's files in dist/. The programs use top-level await, which CommonJS lacks.
 * @param declarations those that users can reach
 */
export function buildCommonJs(root, modules, declarations) {
  const [from, to] = [join(root, 'dist'), join(root, 'dist/cjs')];
  for (const found of readdirSync(from, { recursive: true })) {
    const file = found.replaceAll('\\', '/');
    const isCopied = COPIED.test(file) || declarations.includes(file);
    if (NOT_LIBRARY.test(file) || !(isCopied || modules.includes(file))) continue;
    mkdirSync(dirname(join(to, file)), { recursive: true });
    if (isCopied) copyFileSync(join(from, file), join(to, file));
    else writeFileSync(join(to, file), converted(root, file, readFileSync(join(from, file), 'utf8')));
  }
  copyFileSync(join(root, 'scripts', IMPORT_ESM), join(to, IMPORT_ESM));
  writeFileSync(join(to, 'package.json'), '{ "type": "commonjs" }\n');
}

/** `import()` becomes `require()`, because Jest lacks it by default. A package that is an ES module needs more. */
function converted(root, file, source) {
  const helper = `./${posix.relative(posix.dirname(file), IMPORT_ESM)}`;
  const rewritten = source.replace(PACKAGE_IMPORT, (call, name, subpath = '') =>
    isEsModule(root, name) ? `require('${helper}').importEsm('${name}${subpath}')` : call,
  );
  return transformSync(rewritten, { ...SWC_OPTIONS, filename: file }).code;
}

function isEsModule(root, name) {
  try {
    return JSON.parse(readFileSync(join(root, 'node_modules', name, 'package.json'), 'utf8')).type === 'module';
  } catch {
    // A built-in module.
    return false;
  }
}

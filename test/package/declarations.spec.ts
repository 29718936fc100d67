import { readFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { describe, expect, it } from '@jest/globals';
import manifest from '../../package.json' with { type: 'json' };
import { REPOSITORY } from './installed-package.js';

/** The optional peer that a subpath exists for. */
const OWN_PEERS = {
  './bullmq': 'bullmq',
  './kafka': '@platformatic/kafka',
  './kafka-consumer': '@platformatic/kafka',
  './microservices': '@nestjs/microservices',
  './testing': '@nestjs/testing',
};
const INSTALLED = Object.keys({ ...manifest.dependencies, ...manifest.peerDependencies }).filter(
  (name) => !(name in manifest.peerDependenciesMeta),
);
const SUBPATHS = Object.keys(manifest.exports).filter((subpath) => !subpath.endsWith('.json'));
const SPECIFIER = /(?<=(?:from |import |import\()['"])[^'"]+/g;
/** The compiler infers some of these, so an export may need an annotation. */
const NEWER_TYPE = /\b(NoInfer<|(Buffer|\w+\dArray)<|(Array|Map|Set)Iterator<|IteratorObject<|(Async)?Disposable\b)/;

/** The declarations that a compiler reads for the subpath, and the packages that they import. */
function declarationsOf(subpath: string) {
  const texts = new Map([[join(REPOSITORY, manifest.exports[subpath].types), '']]);
  const packages = new Set<string>();
  for (const file of texts.keys()) {
    const text = readFileSync(file, 'utf8').replaceAll(/^\s*\/\*.*?\*\//gms, '');
    texts.set(file, text);
    for (const specifier of text.match(SPECIFIER) ?? []) {
      const imported = join(dirname(file), specifier.replace(/\.(c?)js$/, '.d.$1ts'));
      if (!specifier.startsWith('.')) packages.add(/^(@[^/]+\/)?[^/]+/.exec(specifier)[0]);
      else if (!texts.has(imported)) texts.set(imported, '');
    }
  }
  return { texts, packages: [...packages].filter((name) => !name.startsWith('node:')) };
}

describe.each(SUBPATHS)('the declarations of %s', (subpath) => {
  it('import no optional package of another feature', () => {
    const { packages } = declarationsOf(subpath);
    expect(packages.filter((name) => !INSTALLED.includes(name) && name !== OWN_PEERS[subpath])).toEqual([]);
  });

  it('use none of the common types that TypeScript 5.0 lacks', () => {
    const { texts } = declarationsOf(subpath);
    expect([...texts].filter(([, text]) => NEWER_TYPE.test(text)).map(([file]) => file)).toEqual([]);
  });
});

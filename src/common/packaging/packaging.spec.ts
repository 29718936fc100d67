import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it } from '@jest/globals';
import { codeFile, installedRequire, packageFile } from './index.js';

const ROOT = join(import.meta.dirname, '../../..');

it('finds the files of the package and the installed packages', () => {
  expect(packageFile('config/mmmq.yaml')).toBe(join(ROOT, 'config/mmmq.yaml'));
  expect(codeFile('outbox/migrations')).toBe(join(ROOT, 'src/outbox/migrations'));
  expect(installedRequire().resolve('yaml/package.json')).toBe(join(ROOT, 'node_modules/yaml/package.json'));
});

it('is used instead of import.meta and JSON imports, which CommonJS lacks', () => {
  const offenders = readdirSync(join(ROOT, 'src'), { recursive: true, encoding: 'utf8' })
    .filter((file) => /(?<!\.spec)\.ts$/.test(file) && !file.startsWith('console'))
    .filter((file) => /import\.meta|with \{ type: 'json' \}/.test(readFileSync(join(ROOT, 'src', file), 'utf8')));
  expect(offenders).toEqual([]);
});

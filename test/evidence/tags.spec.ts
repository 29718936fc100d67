import { join } from 'node:path';
import { describe, expect, it } from '@jest/globals';
import { writeTree } from '../support/file-tree.js';
import { temporaryDirectories } from '../support/temporary-directory.js';
import { referencedTags, tagProblems, unprovenTags } from './tags.mjs';

const newDirectory = temporaryDirectories();

/** Not literals, which the check of this repository would find. */
const [ONE, TEN] = ['K1', 'K10'].map((tag) => `[${tag}]`);

describe('tagProblems', () => {
  const TABLE = `| Requirement | Tests |\n| --- | --- |\n| Order | ${ONE} ${TEN} |\n| No loss | ${ONE} |\n`;
  const FILES = {
    'test/evidence/a.md': TABLE,
    'src/a.spec.ts': `it('keeps order ${ONE}', () => {});`,
    'test/suite.ts': `it.each([['${TEN}', 1]])('%s %s', () => {});`,
  };

  it.each<[string, Record<string, string>, readonly string[]]>([
    ['nothing if each tag is used once', {}, []],
    ['nothing for a copy in a build', { 'test/dist/a.d.ts': FILES['src/a.spec.ts'] }, []],
    ['nothing for a title in a template', { 'src/a.spec.ts': `it(\`keeps \${COUNT} ${ONE}\`);` }, []],
    ['a missing tag', { 'src/a.spec.ts': '' }, [`${ONE} ends no test title`]],
    ['a test in a comment', { 'src/a.spec.ts': `  // ${FILES['src/a.spec.ts']}` }, [`${ONE} ends no test title`]],
    [
      'a tag that is used twice',
      { 'test/b.spec.ts': `\nit("other ${ONE}");` },
      [`${ONE} is used at src/a.spec.ts:1 and test/b.spec.ts:2`],
    ],
    [
      'a tag that is used twice, once before another tag',
      { 'test/suite.ts': `it('both ${ONE} ${TEN}');` },
      [`${ONE} is used at src/a.spec.ts:1 and test/suite.ts:1`],
    ],
    ['a tag in no table', { 'test/evidence/a.md': TABLE.replace(TEN, '') }, [`${TEN} at test/suite.ts:1 is in no`]],
    ['a row without a tag', { 'test/evidence/a.md': `${TABLE}| Speed | K2 |\n` }, ['test/evidence/a.md has no tag']],
    [
      'nothing for a row with a reason',
      { 'test/evidence/a.md': `${TABLE}| Java | Out of scope: no JVM runs. |\n` },
      [],
    ],
    ['a row without its reason', { 'test/evidence/a.md': `${TABLE}| Java | Out of scope: |\n` }, ['has no tag']],
  ])('reports %s', async (_what, change, problems) => {
    const root = await writeTree(await newDirectory(), { ...FILES, ...change });
    expect(tagProblems(root)).toEqual(problems.map((problem) => expect.stringContaining(problem)));
  });
});

describe('unprovenTags', () => {
  const lane = (...statuses: readonly string[]) => laneOf(statuses.map((status) => [`a ${ONE} b`, status]));
  const laneOf = (tests: readonly (readonly string[])[]) => ({
    testResults: [
      {
        name: join(import.meta.dirname, 'a.spec.ts'),
        assertionResults: tests.map(([fullName, status]) => ({ fullName, status })),
      },
    ],
  });
  const line = (status: string): string => `${ONE} ${status}: test/evidence/a.spec.ts: a ${ONE} b`;
  const NOT_RUN = `${ONE} did not run: no result has this tag`;

  it.each<[string, readonly unknown[], readonly string[]]>([
    ['every repetition passed', [lane('passed', 'passed'), lane(), lane('passed')], []],
    ['only another test failed', [lane('passed'), laneOf([[`other ${TEN}`, 'failed']])], []],
    ['one row failed', [lane('passed', 'failed', 'failed')], [line('failed')]],
    ['it was skipped in one lane', [lane('passed'), lane('pending')], [line('skipped')]],
    ['it is a todo', [lane('todo')], [line('todo')]],
    ['its spec did not load', [lane()], [NOT_RUN]],
    ['only a longer tag passed', [laneOf([[`other ${TEN}`, 'passed']])], [NOT_RUN]],
  ])('judges a tag if %s', (_what, results, lines) => {
    expect(unprovenTags(results, ['K1'])).toEqual(lines);
  });

  it('requires every tag in the tables by default', () => {
    expect(unprovenTags([])).toHaveLength(referencedTags().length);
    expect(unprovenTags([])).toContain(NOT_RUN);
  });
});

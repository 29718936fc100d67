/*
 * The tables in this folder refer to tests by a tag in the title, such as [K12]. See docs/internals/testing.md.
 */
import { readdirSync, readFileSync } from 'node:fs';
import { join, relative } from 'node:path';

const ROOT = join(import.meta.dirname, '../..');
const pathIn = (root, path) => relative(root, path).replaceAll('\\', '/');
const TAG = /(?<=\[)[A-Z]\d+(?=\])/g;
/** In source code, tags end a string. That tells them from an array and from a mention in a comment. */
const TAG_IN_SOURCE = /(?<=[ '"`]\[)[A-Z]\d+(?=\](?: \[[A-Z]\d+\])*['"`])/g;
const COMMENT_LINE = /^\s*(?:\/\/|\/?\*)/;
/** A last column that gives a reason in place of a test. */
const OUT_OF_SCOPE = /\| Out of scope: [^|]{10,}\|$/;

/** The rows of the tables, without their headers. */
export function requirements(root = ROOT) {
  const folder = join(root, 'test/evidence');
  return readdirSync(folder)
    .filter((page) => page.endsWith('.md'))
    .flatMap((page) =>
      readFileSync(join(folder, page), 'utf8')
        .split('\n')
        .filter((line, at, lines) => line.startsWith('|') && ![line, lines[at + 1]].includes('| --- | --- |'))
        .map((row) => ({ page, row, tags: row.split('|').at(-2).match(TAG) ?? [] })),
    );
}

/** The tags in the tables, without brackets. */
export function referencedTags(root = ROOT) {
  return [...new Set(requirements(root).flatMap(({ tags }) => tags))];
}

/** Not only specs, because a shared suite defines its tests in another file. */
function sourceFiles(folder) {
  return readdirSync(folder, { withFileTypes: true }).flatMap((entry) => {
    const path = join(folder, entry.name);
    if (entry.isDirectory()) return ['dist', 'node_modules'].includes(entry.name) ? [] : sourceFiles(path);
    return /\.tsx?$/.test(entry.name) ? [path] : [];
  });
}

/** Each use of a tag in `src` and `test`. */
export function tagUses(root = ROOT) {
  return ['src', 'test']
    .flatMap((folder) => sourceFiles(join(root, folder)))
    .flatMap((path) => {
      const source = readFileSync(path, 'utf8');
      if (source.match(TAG) === null) return [];
      return source.split('\n').flatMap((text, at) => {
        const tags = COMMENT_LINE.test(text) ? [] : (text.match(TAG_IN_SOURCE) ?? []);
        return tags.map((tag) => ({ tag, file: pathIn(root, path), line: at + 1 }));
      });
    });
}

/** One line for each disagreement between the tables and the source. It runs no test. */
export function tagProblems(root = ROOT) {
  const referenced = referencedTags(root);
  const uses = tagUses(root);
  const placeOf = ({ file, line }) => `${file}:${line}`;
  return [
    ...requirements(root)
      .filter(({ tags, row }) => tags.length === 0 && !OUT_OF_SCOPE.test(row))
      .map(({ page, row }) => `a row in test/evidence/${page} has no tag and no "Out of scope: <reason>": ${row}`),
    ...referenced.flatMap((tag) => {
      const places = uses.filter((use) => use.tag === tag).map(placeOf);
      if (places.length === 0) return [`[${tag}] ends no test title: restore it, or update test/evidence`];
      return places.length === 1 ? [] : [`[${tag}] is used at ${places.join(' and ')}: give each test its own tag`];
    }),
    ...uses
      .filter(({ tag }) => !referenced.includes(tag))
      .map((use) => `[${use.tag}] at ${placeOf(use)} is in no table: add it to test/evidence, or remove it`),
  ];
}

/**
 * One line for each tag that has no test in the results, or a test that did not pass. A tag has several tests if it is
 * in `it.each` or in a suite that runs more than once, and all of them must pass.
 * @param results Jest's parsed `--json` outputs
 */
export function unprovenTags(results, tags = referencedTags()) {
  const tests = results
    .flatMap(({ testResults }) => testResults)
    .flatMap(({ name, assertionResults }) => assertionResults.map((test) => ({ ...test, spec: pathIn(ROOT, name) })));
  return tags.flatMap((tag) => {
    const own = tests.filter(({ fullName }) => fullName.includes(`[${tag}]`));
    if (own.length === 0) return [`[${tag}] did not run: no result has this tag`];
    const test = own.find(({ status }) => status !== 'passed');
    if (test === undefined) return [];
    // Jest reports a skipped test as pending.
    return [`[${tag}] ${test.status === 'pending' ? 'skipped' : test.status}: ${test.spec}: ${test.fullName}`];
  });
}

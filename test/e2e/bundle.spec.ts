import { execFile } from 'node:child_process';
import { existsSync, readdirSync, readFileSync } from 'node:fs';
import { dirname, join, resolve } from 'node:path';
import { promisify } from 'node:util';
import { describe, expect, it } from '@jest/globals';
import { rolldown } from 'rolldown';
import { REPOSITORY } from '../package/installed-package.js';
import { builtFiles, DIST, modulesIn } from '../support/built-package.js';

type Target = string | { readonly default: string };

const { exports } = JSON.parse(readFileSync(join(REPOSITORY, 'package.json'), 'utf8')) as {
  exports: Record<string, Target>;
};
const SUBPATH_FILES = Object.values(exports).flatMap((target) =>
  typeof target === 'string' ? [] : target.default.replace('./dist/', ''),
);

/** Two classes of one name in a chunk. The bundler restores `name`, but a stack trace shows `Foo$1`. Rename one. */
const RENAMED_CLASS = /\bclass \w+\$\d+|\w+\$\d+ = class (?=extends |\{)/g;
/** A static import of another built file, in either format. */
const OWN_IMPORT = /^(?:import .*"|export .* from "|(?:const \w+ = )?require\(")(\.[^"]+\.js)"/gm;

/** Runs code in a new process, where `load` imports a file of the build. Returns the JSON that it prints. */
async function resultOf<Result>(build: string, code: string): Promise<Result> {
  const loader = build === DIST ? 'import' : 'require';
  const program = `const load = (file) => ${loader}(${JSON.stringify(`${build}/`)} + file);
    (async () => { ${code} })().then((result) => console.log(JSON.stringify(result)));`;
  return JSON.parse((await promisify(execFile)(process.execPath, ['-e', program])).stdout) as Result;
}

describe.each([
  ['ES modules', DIST],
  ['CommonJS', join(DIST, 'cjs')],
])('the build as %s', (_format, build) => {
  it('holds each module once', () => {
    const modules = builtFiles(build).flatMap(modulesIn).toSorted();
    expect(modules).toContain('foundation/core/topic-pattern.js');
    expect(modules.filter((path, index) => path === modules[index - 1])).toEqual([]);
  });

  it('has no cycle among its files, so each module runs after those that it imports', () => {
    const done = new Set<string>();
    const visit = (file: string, importers: readonly string[]): void => {
      if (importers.includes(file)) throw new Error(`a cycle: ${[...importers, file].join(' > ')}`);
      if (done.has(file)) return;
      for (const [, path = ''] of readFileSync(file, 'utf8').matchAll(OWN_IMPORT))
        visit(resolve(dirname(file), path), [...importers, file]);
      done.add(file);
    };
    for (const file of SUBPATH_FILES) visit(join(build, file), []);
    expect(done).toContain(join(build, 'chunks/foundation-core.js'));
  });

  it('exports one class under each name, whichever subpath it comes from, and the class has that name', async () => {
    const classes = await resultOf<{ key: string; name: string; id: number }[]>(
      build,
      `const entries = [];
      for (const file of ${JSON.stringify(SUBPATH_FILES)}) entries.push(...Object.entries(await load(file)));
      const classes = entries.filter(([, value]) => typeof value === 'function' && /^class\\b/.test(value));
      const values = classes.map(([, value]) => value);
      return classes.map(([key, value]) => ({ key, name: value.name, id: values.indexOf(value) }));`,
    );
    expect(classes.filter(({ key }) => key === 'MmmqError').length).toBeGreaterThan(5);
    expect(classes.filter(({ key, id }) => classes.find((first) => first.key === key)?.id !== id)).toEqual([]);
    // The source exports one class under another name.
    expect(classes.filter(({ key, name }) => name !== key)).toMatchObject([
      { key: 'OutboxDatabase', name: 'PostgresDatabase' },
    ]);
  });

  it("shows a bundler no subpath of Kafka's client, because older versions have none", async () => {
    const packages = new Set<string>();
    const external = (id: string): boolean => !/^[./]/.test(id) && Boolean(packages.add(id));
    await (await rolldown({ input: join(build, 'kafka/index.js'), platform: 'node', external })).generate();
    expect(packages).toContain('@nestjs/common');
    expect([...packages].filter((id) => id.startsWith('@platformatic/kafka/'))).toEqual([]);
  });

  it('keeps the names of its internal classes, which Nest prints', () => {
    expect(builtFiles(build).flatMap((file) => readFileSync(file, 'utf8').match(RENAMED_CLASS) ?? [])).toEqual([]);
  });

  it('throws with a stack trace that names the function and its folder, and points to a readable line', async () => {
    const stack = await resultOf<string>(
      build,
      `const { TopicPattern } = await load('clients/consumer/index.js');
      try { new TopicPattern('two words'); } catch (error) { return error.stack; }`,
    );
    const [, file = '', line] = /^ +at new TopicPattern \((?:file:\/\/)?(.+):(\d+):\d+\)$/m.exec(stack) ?? [];
    expect(file).toBe(join(build, 'chunks/foundation-core.js'));
    expect(readFileSync(file, 'utf8').split('\n')[Number(line) - 1]).toMatch(
      /^\s+.{0,80}throw new InvalidValueError\(.{0,80}$/,
    );
  });
});

/** The ways in which tests and benchmarks name a file of dist/. */
const DIST_IMPORT =
  /(?<!^import type .*)(?<='(?:\.\.?\/)+dist\/|\.dist\}\/|PACKAGE_DIST, '|\bbuilt\(')\w[\w./-]+\.js(?=['`])/gm;

it('has each file that a test or benchmark imports from dist/', () => {
  // Every module has a declaration file, so the compiler accepts a module that is not an entry of scripts/bundle.mjs.
  const sources = ['bench', 'src', 'test'].flatMap((folder) => sourcesIn(join(REPOSITORY, folder)));
  const imported = sources.flatMap((file) => readFileSync(file, 'utf8').match(DIST_IMPORT) ?? []);
  expect(imported).toEqual(
    expect.arrayContaining([
      'integrations/outbox/relay/index.js',
      'foundation/common/file-system/index.js',
      'foundation/core/index.js',
    ]),
  );
  expect(imported.filter((file) => !existsSync(join(DIST, file)))).toEqual([]);
});

function sourcesIn(folder: string): string[] {
  return readdirSync(folder, { withFileTypes: true }).flatMap((entry) => {
    const path = join(folder, entry.name);
    if (entry.isDirectory()) return ['data', 'dist', 'node_modules'].includes(entry.name) ? [] : sourcesIn(path);
    return /\.(ts|mjs)$/.test(entry.name) ? [path] : [];
  });
}

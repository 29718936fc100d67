import { execFile } from 'node:child_process';
import { createHash } from 'node:crypto';
import { existsSync } from 'node:fs';
import { mkdir, readdir, readFile, rm, symlink, writeFile } from 'node:fs/promises';
import { basename, dirname, join, resolve } from 'node:path';
import { promisify } from 'node:util';
import { transform, version as compilerVersion } from '@swc/core';
import { makeOnce } from '../../compatibility/make-once.js';

const run = promisify(execFile);
/** From here, a release finds today's packages, and no tool takes it for a part of the project. */
const CACHE = resolve('node_modules/.cache/releases');
const DIGEST_CHARACTERS = 12;
const THREAD = 'src/queues/connection/owner-thread.program';
/** Today's paths of the folders that were at the top of `src` until 0.7.0. */
const MOVED = [
  'application/durable',
  'application/local',
  'application/testing',
  'clients/consumer',
  'clients/disk-queue',
  'clients/microservices',
  'clients/producer',
  'broker/express',
  'foundation/common',
  'foundation/contracts',
  'foundation/core',
  'integrations/claim-check',
  'integrations/inbox',
  'integrations/outbox',
  'jobs/bullmq',
  'jobs/queues',
  'kafka/consumer',
];

/** The entry files of a release, for a child process to import or run. */
export interface ReleasedSource {
  /** Its compiled `src`, with an `index.js` for each subpath as in `dist`. */
  readonly root: string;
  /** `mmmq/bullmq` */
  readonly bullmq: string;
  /** The standalone broker. It has no web console. */
  readonly main: string;
  /** The command `mmmq`. */
  readonly cli: string;
}

/**
 * A released commit, which must be in this clone's history. It uses today's `node_modules`. The first call in a clone
 * compiles it, and all specs share the result, so they must not change its files.
 */
export async function releasedSource(commit: string): Promise<ReleasedSource> {
  const directory = join(CACHE, `${commit}-${await recipeDigest()}`);
  await makeOnce(directory, (draft) => compile(commit, draft));
  const root = join(directory, 'src');
  const entry = (name: string) => join(root, `${name}.js`);
  return { root, bullmq: entry('jobs/bullmq/index'), main: entry('main'), cli: entry('cli/main') };
}

/** @returns the path of the `mmmq/bullmq` of a released commit */
export async function releasedBullmq(commit: string): Promise<string> {
  return (await releasedSource(commit)).bullmq;
}

/** A change of this file or of the compiler must not find an older result. */
async function recipeDigest(): Promise<string> {
  const recipe = await readFile(join(import.meta.dirname, 'released-source.ts'));
  return createHash('sha256').update(recipe).update(compilerVersion).digest('hex').slice(0, DIGEST_CHARACTERS);
}

async function compile(commit: string, directory: string): Promise<void> {
  const archive = join(directory, 'source.tar');
  await run('git', ['archive', '-o', archive, commit, 'package.json', 'src']);
  await run('tar', ['-xf', archive, '-C', directory]);
  await rm(archive);
  const files = (await readdir(directory, { recursive: true })).filter(
    (path) => !path.startsWith('src/console/') && /(?<!\.spec|\.d)\.c?ts$/.test(path),
  );
  for (const path of files) {
    const { code } = await transform(await readFile(join(directory, path), 'utf8'), {
      swcrc: false,
      jsc: {
        target: 'es2023',
        parser: { syntax: 'typescript', decorators: true },
        transform: { legacyDecorator: true, decoratorMetadata: true, useDefineForClassFields: false },
        experimental: { keepImportAttributes: true },
      },
      module: path.endsWith('.cts') ? { type: 'commonjs', exportInteropAnnotation: true } : { type: 'es6' },
    });
    await writeFile(join(directory, path.replace(/ts$/, 'js')), code);
    // Every file of such a folder runs, so each migration would run twice.
    if (path.includes('/migrations/')) await rm(join(directory, path));
  }
  // The build bundles this file. Without it, a directory's owner could not move its jobs to a thread.
  if (files.includes(`${THREAD}.ts`))
    await writeFile(join(directory, `${THREAD}.cjs`), "import('./owner-thread.program.js');\n");
  await linkMovedFolders(join(directory, 'src'));
}

/** A program then finds a module at the same path in a release and in `dist`. */
async function linkMovedFolders(root: string): Promise<void> {
  for (const path of MOVED) {
    const former = path === 'kafka/consumer' ? 'kafka-consumer' : basename(path);
    if (!existsSync(join(root, former))) continue;
    await mkdir(join(root, dirname(path)), { recursive: true });
    await symlink(join('..', former), join(root, path), 'dir');
  }
}

import { execFile } from 'node:child_process';
import { readdir, readFile, symlink, writeFile } from 'node:fs/promises';
import { join, resolve } from 'node:path';
import { promisify } from 'node:util';
import { transform } from '@swc/core';

const run = promisify(execFile);

/**
 * Compiles the job queues of a released commit, which must be in this clone's history.
 * @returns the path of its `mmmq/bullmq`
 */
export async function releasedBullmq(commit: string, directory: string): Promise<string> {
  const archive = join(directory, 'source.tar');
  await run('git', ['archive', '-o', archive, commit, 'package.json', 'src']);
  await run('tar', ['-xf', archive, '-C', directory]);
  const files = (await readdir(directory, { recursive: true })).filter(
    (path) => !path.includes('console') && /(?<!\.spec|\.d)\.c?ts$/.test(path),
  );
  for (const path of files) {
    const { code } = await transform(await readFile(join(directory, path), 'utf8'), {
      swcrc: false,
      jsc: {
        target: 'es2023',
        parser: { syntax: 'typescript', decorators: true },
        transform: { legacyDecorator: true, useDefineForClassFields: false },
      },
      module: path.endsWith('.cts') ? { type: 'commonjs', exportInteropAnnotation: true } : { type: 'es6' },
    });
    await writeFile(join(directory, path.replace(/ts$/, 'js')), code);
  }
  await symlink(resolve('node_modules'), join(directory, 'node_modules'));
  return join(directory, 'src/bullmq/index.js');
}

import { execFile } from 'node:child_process';
import { existsSync } from 'node:fs';
import { mkdir, readFile, symlink, writeFile } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { promisify } from 'node:util';
import { build } from 'esbuild';
import { runCompiler } from './compiler.js';

export const REPOSITORY = join(import.meta.dirname, '../..');

const run = promisify(execFile);

const TSCONFIG = {
  compilerOptions: {
    target: 'ES2023',
    module: 'nodenext',
    moduleResolution: 'nodenext',
    types: ['node'],
    strict: true,
    experimentalDecorators: true,
    emitDecoratorMetadata: true,
    // Checks the package's declarations too, so that a missing declaration is reported.
    skipLibCheck: false,
    rootDir: 'src',
    outDir: 'dist',
  },
  include: ['src'],
};

/** Packages that Nest and Express load only if they are installed. Every bundle of a Nest application lists them. */
const NOT_BUNDLED = ['@nestjs/microservices', '@nestjs/websockets'];
const REQUIRE_IN_ESM = `import { createRequire as newRequire } from 'node:module';
  const require = newRequire(import.meta.url);`;

interface Manifest {
  readonly dependencies: Record<string, string>;
  readonly peerDependencies: Record<string, string>;
  readonly peerDependenciesMeta: Record<string, { optional?: boolean }>;
}

/**
 * Packs the package as npm does for a release, unless the lane has done so for all its specs.
 * @returns the path of the tarball
 */
export async function pack(dir: string): Promise<string> {
  const ofLane = process.env['MMMQ_TEST_TARBALL'];
  if (ofLane !== undefined) return ofLane;
  if (!existsSync(join(REPOSITORY, 'dist/index.js'))) throw new Error('dist is missing: run "npm run build"');
  const { stdout } = await run(
    'npm',
    ['pack', '--json', '--ignore-scripts', '--pack-destination', dir, '--cache', join(dir, 'npm-cache')],
    {
      cwd: REPOSITORY,
    },
  );
  const [{ filename }] = JSON.parse(stdout) as [{ filename: string }];
  return join(dir, filename);
}

/**
 * Installs the tarball into an application without a registry. Only the declared dependencies and peers are linked from
 * this repository.
 * @param optionalPeers false leaves out the peers that npm does not install by itself
 */
export async function install(tarball: string, app: string, { optionalPeers = true } = {}): Promise<string> {
  const modules = join(app, 'node_modules');
  const unpacked = join(modules, 'mmmq');
  await mkdir(unpacked, { recursive: true });
  await run('tar', ['-xzf', tarball, '-C', unpacked, '--strip-components=1']);
  const { dependencies, peerDependencies, peerDependenciesMeta } = JSON.parse(
    await readFile(join(unpacked, 'package.json'), 'utf8'),
  ) as Manifest;
  const peers = Object.keys(peerDependencies).filter((name) => optionalPeers || !peerDependenciesMeta[name]?.optional);
  for (const name of [...Object.keys(dependencies), ...peers, '@types/node', '@types/pg']) await link(app, name);
  return unpacked;
}

/** Gives an application one of this repository's packages, which may be installed under an alias. */
export async function link(app: string, name: string, alias: string = name): Promise<void> {
  const path = join(app, 'node_modules', name);
  await mkdir(dirname(path), { recursive: true });
  await symlink(join(REPOSITORY, 'node_modules', alias), path, 'junction');
}

/**
 * Compiles the application.
 * @returns the errors in it and in this package, but not those in other packages
 */
export async function compile(app: string): Promise<readonly string[]> {
  await writeFile(join(app, 'tsconfig.json'), JSON.stringify(TSCONFIG));
  return (await runCompiler(app)).split('\n').filter((line) => /^\S/.test(line));
}

/** Bundles an application as docs/reference/compatibility.md says. */
export async function bundle(main: string, outfile: string, format: 'cjs' | 'esm'): Promise<void> {
  await build({
    entryPoints: [main],
    outfile,
    bundle: true,
    platform: 'node',
    format,
    keepNames: true,
    external: NOT_BUNDLED,
    banner: { js: format === 'esm' ? REQUIRE_IN_ESM : '' },
    logLevel: 'error',
  });
}

import { mkdir, writeFile } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { install, link, pack } from '../../package/installed-package.js';
import { temporaryDirectories } from '../../support/temporary-directory.js';
import { run } from './programs.js';

/** The text of each file, by its path in the application. */
export type Files = Readonly<Record<string, string>>;

export interface Applications {
  /** The path of the packed package. The lane packs once, and a spec that runs alone packs `dist/` itself. */
  tarball(): Promise<string>;
  /** A folder with these files, and by default the package.json of an ES module. Nothing is installed. */
  empty(files?: Files): Promise<string>;
  /** Quick and offline: unpacks the tarball, and links its dependencies, its peers and `packages` from this clone. */
  linked(files?: Files, packages?: readonly string[]): Promise<string>;
  /** Runs `npm install <tarball> <words>` against the registry. The words are packages or flags. */
  installed(files?: Files, words?: readonly string[]): Promise<string>;
}

/** Creates users' applications in temporary folders, which the spec's end removes. Call at the top of a spec. */
export function applications(): Applications {
  const newDirectory = temporaryDirectories();
  let packed: Promise<string> | undefined;
  const tarball = () => (packed ??= newDirectory().then(pack));

  async function empty(files: Files = {}): Promise<string> {
    const dir = await newDirectory();
    const manifest = JSON.stringify({ name: 'its-user', private: true, type: 'module' });
    for (const [path, text] of Object.entries({ 'package.json': manifest, ...files })) {
      await mkdir(dirname(join(dir, path)), { recursive: true });
      await writeFile(join(dir, path), text);
    }
    return dir;
  }

  return {
    tarball,
    empty,
    async linked(files, packages = []) {
      const dir = await empty(files);
      await install(await tarball(), dir);
      for (const name of packages) await link(dir, name);
      return dir;
    },
    async installed(files, words = []) {
      const cwd = await empty(files);
      const flags = ['--prefer-offline', '--ignore-scripts', '--no-audit', '--no-fund'];
      await run(['npm', 'install', ...flags, await tarball(), ...words], { cwd });
      return cwd;
    },
  };
}

import { execFile } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { mkdir, writeFile } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { promisify } from 'node:util';
import { install, pack, REPOSITORY } from './installed-package.js';

export const NEST = join(REPOSITORY, 'node_modules/@nestjs/cli/bin/nest.js');

const { name, version } = JSON.parse(readFileSync(join(REPOSITORY, 'package.json'), 'utf8'));
/** The path of this version's tarball, from an application next to the clone. */
export const TARBALL = `../mmmq/${name}-${version}.tgz`;

/** Runs a command without input, and returns its output. */
export async function run(cwd: string, command: string, ...words: string[]): Promise<string> {
  const running = promisify(execFile)(command, words, { cwd });
  running.child.stdin?.end();
  return (await running).stdout;
}

/** A tutorial, whose commands and files a spec follows as a reader would. */
export class TutorialPage {
  readonly text: string;

  /** @param adapt changes the page, for example to use a free port */
  constructor(
    private readonly path: string,
    adapt: (text: string) => string = (text) => text,
  ) {
    this.text = adapt(readFileSync(join(REPOSITORY, path), 'utf8'));
  }

  /** The arguments of the page's command that begins with the given words. */
  argumentsAfter(beginning: string): string[] {
    const line = this.text.split('\n').find((text) => text.startsWith(`${beginning} `));
    if (line === undefined) throw new Error(`${this.path} has no command "${beginning}"`);
    return line.slice(beginning.length + 1).split(' ');
  }

  /**
   * Runs the page's `nest new`. The packages come from the tarball and this repository, and not from a registry.
   * @returns the application's folder
   */
  async createApplication(parent: string): Promise<string> {
    const words = this.argumentsAfter('npx "@nestjs/cli@12"');
    await run(parent, process.execPath, NEST, ...words, '--skip-install', '--skip-git');
    const app = join(parent, words[1] ?? '');
    await install(await pack(parent), app);
    return app;
  }

  /** Writes each block to the path in its first line. */
  async writeFiles(app: string): Promise<void> {
    for (const [, code = '', path = ''] of this.text.matchAll(/^```\w+\n(\/\/ (\S+)\n.*?)^```$/gms)) {
      await mkdir(dirname(join(app, path)), { recursive: true });
      await writeFile(join(app, path), code);
    }
  }
}

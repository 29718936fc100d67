import { execFile } from 'node:child_process';
import { cp, mkdir, readdir, readFile } from 'node:fs/promises';
import { basename, dirname, join } from 'node:path';
import { promisify } from 'node:util';

const run = promisify(execFile);
const isRoot = process.getuid?.() === 0;

/**
 * Executes a Dockerfile without a container engine. Each stage is a folder below `dir`, and this machine stands in for
 * the base image. It throws on an instruction that it does not know.
 * @param context a folder that holds only the files of the build context
 */
export async function buildImage(dockerfile: string, context: string, dir: string) {
  const lines = (await readFile(dockerfile, 'utf8')).replaceAll('\\\n', '').split('\n');
  let image;
  for (const line of lines.filter((each) => /^[A-Z]/.test(each))) {
    const [, instruction, rest] = /^(\w+) (.*)$/.exec(line);
    const words = rest.split(/ +/);
    if (instruction === 'FROM') image = { root: join(dir, words[2] ?? 'image'), env: {} };
    else if (instruction === 'WORKDIR') await mkdir((image.cwd = join(image.root, rest)), { recursive: true });
    else if (instruction === 'COPY') await copy(words, context, dir, image.cwd);
    else if (instruction === 'ENV') Object.assign(image.env, Object.fromEntries(words.map((word) => word.split('='))));
    else if (instruction === 'RUN') await shell(rest, image);
    else if (['ENTRYPOINT', 'CMD', 'HEALTHCHECK'].includes(instruction))
      image[instruction] = JSON.parse(rest.slice(rest.indexOf('[')));
    else if (['USER', 'VOLUME', 'EXPOSE'].includes(instruction)) image[instruction] = rest;
    else throw new Error(`unsupported instruction: ${line}`);
  }
  return image;
}

function shell(command: string, { cwd, env }) {
  // Without the variables of the npm script that runs the tests, which name this repository.
  const inherited = Object.entries(process.env).filter(
    ([name]) => !/^(npm_(?!config_(registry|cache))|INIT_CWD|NODE_ENV)/.test(name),
  );
  // Only root may give a file away.
  const script = isRoot ? command : `chown() { :; }; ${command}`;
  return run('sh', ['-c', script], {
    cwd,
    env: { ...Object.fromEntries(inherited), npm_config_prefer_offline: 'true', ...env },
  });
}

async function copy(words: string[], context: string, dir: string, cwd: string): Promise<void> {
  const stage = /^--from=(.+)/.exec(words[0])?.[1];
  const target = words.at(-1);
  for (const source of words.slice(stage ? 1 : 0, -1)) {
    const path = await expanded(join(stage ? join(dir, stage) : context, source));
    await cp(path, join(cwd, target, target.endsWith('/') ? basename(path) : ''), { recursive: true });
  }
}

async function expanded(path: string): Promise<string> {
  const [prefix, suffix] = basename(path).split('*');
  if (suffix === undefined) return path;
  return join(
    dirname(path),
    (await readdir(dirname(path))).find((name) => name.startsWith(prefix) && name.endsWith(suffix)),
  );
}

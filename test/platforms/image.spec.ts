import { existsSync, realpathSync } from 'node:fs';
import { chmod, chown, cp, mkdir, stat, symlink } from 'node:fs/promises';
import { basename, dirname, join } from 'node:path';
import { expect, it } from '@jest/globals';
import { REPOSITORY } from '../package/installed-package.js';
import { freePort } from '../support/free-port.js';
import { temporaryDirectories } from '../support/temporary-directory.js';
import { findProgram, run } from './support/programs.js';
import { servers } from './support/servers.js';

const TOOLS = ['/bin/sh', '/bin/rm', '/bin/mkdir', '/bin/chown', '/usr/bin/env'];
const CERTIFICATES = '/etc/ssl/certs/ca-certificates.crt';

const startServer = servers();
const newDirectory = temporaryDirectories();

/** Fills a stand-in for `node:26-slim` with this machine's Node, npm and shell, so that no image registry is needed. */
async function fillBaseImage(root: string): Promise<void> {
  const node = realpathSync(process.execPath);
  const copy = (from: string, to = from) => cp(from, join(root, to), { recursive: true, dereference: true });
  const libraries = new Set((await run(['ldd', node, ...TOOLS])).stdout.match(/(?<=\s)\/\S+(?= \(0x)/g));
  const libc = dirname([...libraries].find((path) => basename(path) === 'libc.so.6'));
  // The build tools' addons need these, and Node may not.
  for (const name of ['librt.so.1', 'libdl.so.2', 'libpthread.so.0', 'libutil.so.1']) libraries.add(join(libc, name));
  for (const path of libraries)
    await copy(path, path.startsWith(`${dirname(node)}/../`) ? `/usr/local/lib/${basename(path)}` : path);
  for (const path of [...TOOLS, CERTIFICATES]) await copy(path);
  await copy(node, '/usr/local/bin/node');
  await copy(join(realpathSync(findProgram('npm', 'Node.js')), '../..'), '/usr/local/lib/node_modules/npm');
  await symlink('../lib/node_modules/npm/bin/npm-cli.js', join(root, 'usr/local/bin/npm'));
  for (const folder of ['root', 'tmp']) await mkdir(join(root, folder));
  await chmod(join(root, 'tmp'), 0o1777);
}

it('buildah builds an image that stores a message as user 1000, is healthy and stops cleanly', async () => {
  const program = findProgram('buildah', "Debian's package buildah");
  if (process.getuid() !== 0) throw new Error('buildah needs root here: run this spec with sudo');
  const dir = await newDirectory();
  // The container's user must reach its root.
  await chmod(dir, 0o755);
  const command = [program, '--root', join(dir, 'store'), '--runroot', join(dir, 'run'), '--storage-driver', 'vfs'];
  const buildah = async (...words: string[]) =>
    (await run([...command, ...words], { cwd: REPOSITORY, timeoutMs: 900_000 })).stdout.trim();
  const npmSetting = async (name: string) => (await run(['npm', 'config', 'get', name])).stdout.trim();

  const base = await buildah('from', 'scratch');
  await fillBaseImage(await buildah('mount', base));
  const baseEnv = [
    'PATH=/usr/local/bin:/usr/bin:/bin',
    `NODE_EXTRA_CA_CERTS=${CERTIFICATES}`,
    `npm_config_registry=${await npmSetting('registry')}`,
    'npm_config_prefer_offline=true',
  ];
  await buildah('config', ...baseEnv.map((each) => `--env=${each}`), base);
  await buildah('commit', '--rm', base, 'localhost/node:26-slim');
  const cache = await npmSetting('cache');
  await buildah(
    ...'build --isolation chroot --pull-never --format docker --ignorefile deploy/Dockerfile.dockerignore'.split(' '),
    ...(existsSync(cache) ? [`--volume=${cache}:/root/.npm`] : []),
    ...'-f deploy/Dockerfile -t mmmq .'.split(' '),
  );

  const { Entrypoint, Cmd, Healthcheck } = JSON.parse(await buildah('inspect', '--type=image', 'mmmq')).Docker.config;
  const [data, port] = [join(dir, 'data'), await freePort()];
  await mkdir(data);
  await chown(data, 1000, 1000);
  const container = await buildah('from', '--pull-never', 'localhost/mmmq');
  // It shares this machine's network and process ids.
  const options = ['--isolation=chroot', '--env=SERVER_HOST=127.0.0.1', `--env=SERVER_PORT=${port}`];
  const inside = ['run', ...options, `--volume=${data}:/app/data`, container, '--'];
  const checkHealth = () => buildah(...inside, ...Healthcheck.Test.slice(1));
  await expect(checkHealth()).rejects.toThrow('exit status 1');

  const broker = startServer([
    ...command,
    ...inside,
    'sh',
    '-c',
    'echo "pid $$"; exec "$@"',
    'sh',
    ...Entrypoint,
    ...Cmd,
  ]);
  await broker.ready(() => broker.output().includes('mmmq is ready'));
  try {
    await checkHealth();
    const request = {
      method: 'POST',
      headers: { 'content-type': 'application/json' },
      body: '{"topic":"a","content":1}',
    };
    const response = await fetch(`http://127.0.0.1:${port}/messages`, request);
    expect(await response.json()).toMatchObject({ acknowledgement: 'ACK', offset: 0 });
    expect((await stat(join(data, 'a'))).uid).toBe(1000);
  } finally {
    process.kill(Number(/^pid (\d+)/m.exec(broker.output())[1]), 'SIGTERM');
  }
  expect(await broker.exitCode).toBe(0);
}, 1_200_000);

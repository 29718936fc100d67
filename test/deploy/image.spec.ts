import { spawnSync } from 'node:child_process';
import { createHash } from 'node:crypto';
import { chmod, cp, readFile, stat } from 'node:fs/promises';
import { join } from 'node:path';
import { expect, it } from '@jest/globals';
import { parse } from 'yaml';
import { freePort } from '../support/free-port.js';
import { nodeProcesses } from '../support/node-process.js';
import { temporaryDirectories } from '../support/temporary-directory.js';
import { buildImage } from './dockerfile.js';

const REPOSITORY = join(import.meta.dirname, '../..');
const read = (name: string) => readFile(join(REPOSITORY, 'deploy', name), 'utf8');
const start = nodeProcesses();
const newDirectory = temporaryDirectories();

it("the Dockerfile's steps give a broker that runs without root, is healthy and stops cleanly", async () => {
  const dir = await newDirectory();
  const context = join(dir, 'context');
  for (const [, name] of (await read('Dockerfile.dockerignore')).matchAll(/^!(.+)/gm))
    await cp(join(REPOSITORY, name), join(context, name), { recursive: true });
  const image = await buildImage(join(REPOSITORY, 'deploy/Dockerfile'), context, dir);

  const loadClients = ['--input-type=module', '-e', "await import('pg'); await import('@platformatic/kafka');"];
  expect(spawnSync(process.execPath, loadClients, { cwd: image.cwd, encoding: 'utf8' })).toMatchObject({ status: 0 });

  const [uid, gid] = image.USER.split(':').map(Number);
  expect(uid).toBeGreaterThan(0);
  const canSwitch = process.getuid() === 0;
  await chmod(dir, 0o755);
  const tokens = [
    { name: 'ops', sha256: createHash('sha256').update('secret').digest('hex'), scopes: ['read', 'publish:**'] },
  ];
  const env = {
    ...image.env,
    ...parse(await read('compose.yaml')).services.mmmq.environment,
    MMMQ_AUTH_TOKENS: JSON.stringify(tokens),
    SERVER_HOST: '127.0.0.1',
    SERVER_PORT: String(await freePort()),
    MMMQ_ADMIN_HOST: '127.0.0.1',
    MMMQ_ADMIN_PORT: String(await freePort()),
  };
  const health = () => spawnSync(process.execPath, image.HEALTHCHECK.slice(1), { cwd: image.cwd, env }).status;
  expect(health()).toBe(1);

  const broker = start(join(image.cwd, image.ENTRYPOINT[1]), {
    cwd: image.cwd,
    env,
    arguments: image.CMD,
    // The process drops root itself, because that user may be unable to reach this machine's node.
    nodeArguments: canSwitch ? ['--import', `data:text/javascript,process.setgid(${gid});process.setuid(${uid})`] : [],
  });
  await broker.printed(/mmmq is ready/);
  expect(health()).toBe(0);
  const headers = { authorization: 'Bearer secret', 'content-type': 'application/json' };
  const body = '{"topic":"a","content":1}';
  expect((await fetch(`http://127.0.0.1:${env.SERVER_PORT}/messages`, { method: 'POST', headers, body })).status).toBe(
    200,
  );
  for (const path of ['admin/v1/topics/a', 'console/', 'docs', 'metrics'])
    expect([path, (await fetch(`http://127.0.0.1:${env.MMMQ_ADMIN_PORT}/${path}`, { headers })).status]).toEqual([
      path,
      200,
    ]);
  expect((await stat(join(image.root, image.VOLUME, 'a'))).uid).toBe(canSwitch ? uid : process.getuid());
  expect(await broker.end()).toEqual({ code: 0, signal: null });
}, 600_000);

import { existsSync } from 'node:fs';
import { mkdir, readFile, rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { afterEach, beforeEach, describe, expect, it } from '@jest/globals';
import { builtFiles, modulesIn } from '../support/built-package.js';
import { nodeProcesses, type NodeProcess, type NodeProcessOptions } from '../support/node-process.js';
import { temporaryDirectories } from '../support/temporary-directory.js';
import { TestConsumer } from '../support/test-consumer.js';
import { install, pack, REPOSITORY } from './installed-package.js';

const READY = /mmmq is ready on (\S+) with the data directory (.+)\n/;

const newDirectory = temporaryDirectories();
const start = nodeProcesses();

describe('the mmmq command, with only what "npm install mmmq" installs', () => {
  let app: string;
  let unpacked: string;
  let consumer: TestConsumer | undefined;

  beforeEach(async () => {
    app = await newDirectory();
    unpacked = await install(await pack(await newDirectory()), app, { optionalPeers: false });
  });
  afterEach(async () => {
    await consumer?.stop();
    consumer = undefined;
  });

  const mmmq = (words: string[], options: Partial<NodeProcessOptions> = {}): NodeProcess =>
    start(join(unpacked, 'dist/cli/main.js'), { cwd: app, arguments: words, ...options });

  async function publish(url: string): Promise<unknown> {
    const body = '{"topic":"order.created","content":1}';
    const headers = { 'content-type': 'application/json' };
    return (await fetch(`${url}/messages`, { method: 'POST', headers, body })).json();
  }

  it('stores a message with no settings file, and delivers it after init and an edit', async () => {
    const first = mmmq(['start', '--port', '0'], { under: ['bash', '-c', 'ulimit -n 192 && exec "$0" "$@"'] });
    const [, url, dir] = await first.printed(READY);
    expect(dir).toBe(join(app, 'data'));
    expect(await publish(url)).toMatchObject({ acknowledgement: 'ACK', offset: 0 });
    expect(await first.end('SIGTERM')).toEqual({ code: 0, signal: null });

    expect(await mmmq(['init']).ended()).toEqual({ code: 0, signal: null });
    const path = join(app, 'config/mmmq.yaml');
    const written = await readFile(path, 'utf8');
    expect(written).toBe(await readFile(join(REPOSITORY, 'config/mmmq.yaml'), 'utf8'));
    consumer = await TestConsumer.start();
    const edited = `${written}  dispatchers:\n    - { name: orders, host: '${consumer.url}', patterns: ['**'] }\n`;
    await writeFile(path, edited);

    const again = mmmq(['init']);
    expect((await again.ended()).code).toBe(2);
    expect(again.errors).toContain(`${path} already exists and was not changed`);
    expect(await readFile(path, 'utf8')).toBe(edited);

    const second = mmmq(['start', '--port', '0']);
    expect(await consumer.until((all) => all.length > 0)).toMatchObject([{ topic: 'order.created' }]);
    await second.printed(READY);
    expect(await second.end('SIGINT')).toEqual({ code: 0, signal: null });
    expect(first.errors + second.errors).toBe('');
  });

  it('prefers its flags to the environment and the settings file, and exits with 1 if startup fails', async () => {
    expect((await mmmq(['init', '--config', 'a/b.yaml']).ended()).code).toBe(0);
    await mkdir(join(app, 'config'));
    await writeFile(join(app, 'config/mmmq.yaml'), 'not: valid');
    const words = ['start', '--config', 'a/b.yaml', '--port', '0', '--data-dir', 'my data'];
    const env = { SERVER_PORT: 'no', MMMQ_CONFIG_FILE: 'none.yaml', MMMQ_BROKER_STORAGE_ROOT_DIR: 'other' };
    const [, url, dir] = await mmmq(words, { env }).printed(READY);
    expect([url.endsWith(':8080'), dir]).toEqual([false, join(app, 'my data')]);

    const locked = mmmq(words);
    expect((await locked.ended()).code).toBe(1);
    expect(locked.errors).toContain('is in use by another broker');
    const missing = mmmq(['start', '--config', 'none.yaml']);
    expect((await missing.ended()).code).toBe(1);
    expect(missing.errors).toContain(join(app, 'none.yaml'));
  });

  it('exits with 2 on invalid arguments, and starts nothing', async () => {
    for (const words of [['--port', '65536'], ['--port', '8o'], ['-d', ''], ['-d', '--port=0'], ['--no'], ['dir']]) {
      const refused = mmmq(['start', ...words]);
      expect([words, (await refused.ended()).code]).toEqual([words, 2]);
      expect(refused.errors).toMatch(/^error: /);
    }
    expect(existsSync(join(app, 'data'))).toBe(false);
  });

  it('does not load the server for another command', async () => {
    const server = ['main.js', 'app.module.js', 'server/broker.process.js'];
    const files = builtFiles(join(unpacked, 'dist')).filter((file) =>
      modulesIn(file).some((path) => server.includes(path)),
    );
    expect(files.flatMap(modulesIn)).toEqual(expect.arrayContaining(server));
    for (const file of files) await rm(file);
    const help = mmmq(['--help']);
    expect((await help.ended()).code).toBe(0);
    expect(help.output).toMatch(/start[^]*init[^]*verify/);
    expect((await mmmq(['start', '--help']).ended()).code).toBe(0);
    expect((await mmmq(['init']).ended()).code).toBe(0);
  });
});

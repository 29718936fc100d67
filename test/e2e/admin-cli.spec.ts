import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { join } from 'node:path';
import { describe, expect, it } from '@jest/globals';
import { brokerProcesses } from '../support/broker-process.js';
import { temporaryDirectories } from '../support/temporary-directory.js';

const MAIN = join(import.meta.dirname, '../../dist/cli/main.js');
const newDirectory = temporaryDirectories();
const brokers = brokerProcesses();

function mmmq(args: string, env: Record<string, string>, input = '') {
  const child = spawn(process.execPath, [MAIN, ...args.split(' ')], { env, timeout: 30_000, killSignal: 'SIGKILL' });
  const texts = { stdout: '', stderr: '' };
  child.stdout.on('data', (chunk) => (texts.stdout += String(chunk)));
  child.stderr.on('data', (chunk) => (texts.stderr += String(chunk)));
  child.stdin.on('error', () => undefined).end(input);
  return { child, end: once(child, 'close').then(([code]) => ({ code, ...texts })) };
}

describe('the commands for a standalone broker', () => {
  it('use both ports, end cleanly at Ctrl-C and at a closed pipe, and load only what they need', async () => {
    const broker = await brokers.start({ cwd: await newDirectory(), config: 'mmmq:\n  admin: { port: 0 }\n' });
    const env = { MMMQ_URL: broker.url, MMMQ_ADMIN_URL: await broker.adminUrl() };
    const lines = `"${'x'.repeat(500)}"\n`.repeat(3000);
    expect(await mmmq('publish a --ndjson', env, lines).end).toEqual({
      code: 0,
      stdout: 'Published 3,000 messages.\n',
      stderr: '',
    });

    const interrupted = mmmq('tail a -n 1', env);
    await once(interrupted.child.stdout, 'data');
    interrupted.child.kill('SIGINT');
    expect(await interrupted.end).toEqual({ code: 0, stdout: expect.stringMatching(/^2999 /), stderr: '' });

    const closed = mmmq('tail a --from 0', env);
    await once(closed.child.stdout, 'data');
    closed.child.stdout.destroy();
    expect(await closed.end).toMatchObject({ code: 0, stderr: '' });

    for (const [args, note] of [
      [`status --url ${env.MMMQ_URL}`, 'is not the admin API'],
      [`tail a --url ${env.MMMQ_ADMIN_URL}/prefix`, 'is not the admin API'],
      [`publish a 1 --url ${env.MMMQ_ADMIN_URL}`, 'is not the publish port'],
    ] as const)
      expect(await mmmq(args, env).end).toEqual({ code: 2, stdout: '', stderr: expect.stringContaining(note) });

    const loadedBy = async (args: string): Promise<string[]> => {
      const { stderr } = await mmmq(args, { ...env, NODE_DEBUG: 'esm,module' }).end;
      return ['@nestjs', 'undici', 'cli-table3'].filter((name) => stderr.includes(`node_modules/${name}/`));
    };
    expect(await loadedBy('--help')).toEqual([]);
    expect(await loadedBy('topics list --json')).toEqual(['undici']);
    expect(await loadedBy('topics list')).toEqual(['undici', 'cli-table3']);
  });
});

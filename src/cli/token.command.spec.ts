import { readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { describe, expect, it } from '@jest/globals';
import { mmmq } from '../../test/support/recording-terminal.js';
import { temporaryDirectories } from '../../test/support/temporary-directory.js';
import { Authenticator } from '../broker/auth/index.js';
import { loadSettings } from '../broker/settings/standalone/index.js';

const newDirectory = temporaryDirectories();

describe('mmmq token create', () => {
  it('prints the token once, with YAML and a variable that each make the broker accept it', async () => {
    const { code, output } = await mmmq([
      'token',
      'create',
      '--name',
      '42',
      '--scope',
      'publish:**,read',
      '--scope',
      'admin',
      "queue:{bob's mail}",
    ]);
    const [, token = '', , yaml = '', , variable = ''] = output.split('\n\n');
    expect([code, output.split(token).length]).toEqual([0, 2]);
    expect(output).toContain('console: { auth: { tokens');
    for (const [file, text, env] of [
      ['a.yaml', yaml, { MMMQ_CONFIG_FILE: 'a.yaml' }],
      ['.env', variable, {}],
    ] as const) {
      const cwd = await newDirectory();
      await writeFile(join(cwd, file), text);
      const principal = new Authenticator(loadSettings({ cwd, env }).operations.auth).authenticate(`Bearer ${token}`);
      expect(principal).toMatchObject({ name: '42', scopes: ['publish:**', 'read', 'admin', "queue:{bob's mail}"] });
    }
  });

  it('prints JSON, with a new token each time', async () => {
    const create = async (): Promise<{ token: string }> =>
      JSON.parse((await mmmq('token create --name a --scope read --json'.split(' '))).output);
    const { token, ...settings } = await create();
    const authenticator = new Authenticator({ tokens: [settings as never] });
    expect(authenticator.authenticate(`Bearer ${token}`)).toMatchObject({ name: 'a', scopes: ['read'] });
    expect(token).toMatch(/^mmmq_[\w-]{43}$/);
    expect((await create()).token).not.toBe(token);
  });

  it.each([
    ['--name a', '--scope'],
    ['--name a --scope write', 'read, operate, admin, publish:<pattern> or queue:<pattern>'],
    ['--name a --scope queue:', 'a pattern of queues must have 1 to'],
    ['--name a --scope queue:{a**}', 'must be a whole word'],
    ["--name a'b --scope read", 'letters, digits'],
  ])('rejects %s', async (args, note) => {
    expect(await mmmq(['token', 'create', ...args.split(' ')])).toEqual({
      code: 2,
      output: '',
      notes: expect.stringContaining(note),
    });
  });
});

describe('mmmq --version', () => {
  it("prints the package's version", async () => {
    const { version } = JSON.parse(await readFile(new URL('../../package.json', import.meta.url), 'utf8'));
    expect(await mmmq(['--version'])).toEqual({ code: 0, output: `${version}\n`, notes: '' });
  });
});

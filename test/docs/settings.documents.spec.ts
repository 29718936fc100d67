import { afterAll, beforeAll, describe, expect, it } from '@jest/globals';
import { mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { parse } from 'yaml';
import { loadSettings } from '../../src/broker/settings/standalone/index.js';
import { renderEnvExample, renderSettingsFile, renderSettingsReference } from './settings.documents.js';
import { SETTING_ROWS } from '../../src/broker/settings/settings.table.js';

const repository = new URL('../../', import.meta.url);
const read = (file: string): string => readFileSync(new URL(file, repository), 'utf8');

const DOCUMENTS = {
  'config/mmmq.yaml': renderSettingsFile(),
  '.env.example': renderEnvExample(),
  'docs/reference/settings.md': renderSettingsReference(),
};

let cwd: string;

beforeAll(() => {
  if (process.env['UPDATE_SETTINGS_DOCUMENTS'] === '1') {
    for (const [file, text] of Object.entries(DOCUMENTS)) writeFileSync(new URL(file, repository), text);
  }
  cwd = mkdtempSync(join(tmpdir(), 'mmmq-documents-'));
  mkdirSync(join(cwd, 'config'));
});

afterAll(() => rmSync(cwd, { recursive: true }));

describe('the generated settings files', () => {
  it('match the settings table', () => {
    for (const [file, text] of Object.entries(DOCUMENTS)) expect(read(file)).toBe(text);
  });

  it('list every setting once in the reference page', () => {
    const keys = [...renderSettingsReference().matchAll(/^\| `([^`]+)`/gm)].map(([, key]) => key);
    expect(keys).toEqual([...SETTING_ROWS.keys()]);
  });

  it('fit in 120 columns, except for table rows', () => {
    const lines = Object.values(DOCUMENTS).flatMap((text) => text.split('\n'));
    expect(lines.filter((line) => line.length > 120 && !line.startsWith('|'))).toEqual([]);
  });

  it('contain only the defaults', () => {
    const without = loadSettings({ cwd, env: {} });
    writeFileSync(join(cwd, 'config/mmmq.yaml'), read('config/mmmq.yaml'));
    writeFileSync(join(cwd, '.env'), read('.env.example'));
    expect(loadSettings({ cwd, env: {} })).toEqual(without);

    // The same with every variable in .env.example uncommented.
    const variables = read('.env.example').replace(/^# ([A-Z_]+=)/gm, '$1');
    expect(variables).toMatch(/^SERVER_PORT=8080$/m);
    writeFileSync(join(cwd, '.env'), variables);
    expect(loadSettings({ cwd, env: {} })).toEqual(without);
    rmSync(join(cwd, '.env'));
  });

  it('have a dispatcher example that works when uncommented', () => {
    const [head, example] = read('config/mmmq.yaml').split(/(?=^ {2}# dispatchers:$)/m);
    const uncommented = `${head}${example?.replace(/^ {2}# /gm, '  ')}`;
    writeFileSync(join(cwd, 'config/mmmq.yaml'), uncommented);
    const [dispatcher] = loadSettings({ cwd, env: {} }).dispatchers;
    expect(dispatcher).toEqual({
      name: 'order-dispatcher',
      host: 'http://localhost:8081',
      patterns: ['order.**', 'payment.*'],
      start: 'first',
      timeoutMs: 30000,
      maxResends: 3,
      backoff: { initialMs: 1000, maxMs: 60000 },
    });
    expect(Object.keys(parse(uncommented).mmmq.dispatchers[0])).toHaveLength(7);

    writeFileSync(join(cwd, 'config/mmmq.yaml'), uncommented.replace(/^ {6}# (batch:| {2}max-)/gm, '      $1'));
    expect(loadSettings({ cwd, env: {} }).dispatchers).toEqual([
      { ...dispatcher, batch: { maxMessages: 100, maxBytes: 1048576 } },
    ]);
  });
});

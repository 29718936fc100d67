import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { inspect } from 'node:util';
import { beforeEach, describe, expect, it } from '@jest/globals';
import { temporaryDirectories } from '../../../test/support/temporary-directory.js';
import { brokerSettings, operationsSettings, type Settings } from './index.js';
import { loadSettings } from './standalone/index.js';

const newDirectory = temporaryDirectories();
const HASH = 'ab'.repeat(32);
const TOKEN = `{ name: ci, sha256: ${HASH}, scopes: [read] }`;
const JWT = 'issuer: a, audience: b';

let cwd: string;
beforeEach(async () => {
  cwd = await newDirectory();
});

function load(yaml: string, env: Record<string, string> = {}): Settings {
  writeFileSync(join(cwd, 'mmmq.yaml'), yaml);
  return loadSettings({ cwd, env: { MMMQ_CONFIG_FILE: 'mmmq.yaml', ...env } });
}

/** Everything that a logger could print of the error. */
function errorText(yaml: string, env?: Record<string, string>): string {
  try {
    load(yaml, env);
  } catch (error) {
    return inspect(error, { depth: 9 });
  }
  throw new Error('The settings were accepted.');
}

const policy = (fields: string): string =>
  `mmmq: { broker: { retention: { policies: [{ patterns: [a], ${fields} }] } } }`;
const auth = (fields: string): string => `mmmq: { auth: { ${fields} } }`;
const dispatcher = (fields: string): string => `mmmq: { dispatchers: [{ name: a, host: 'http://a', ${fields} }] }`;

describe('the operations settings', () => {
  it('take units, placeholders and variables', () => {
    expect(
      load(policy("max-age-ms: 7d, max-bytes: 1GB, delivered: '${D}'"), { D: 'true' }).broker.retention.policies,
    ).toEqual([{ patterns: ['a'], maxAgeMs: 604_800_000, maxBytes: 2 ** 30, delivered: true, undelivered: 'keep' }]);
    const { server, operations, log } = load(auth("tokens: [{ name: ci, sha256: '${MMMQ_CI}', scopes: '${S}' }]"), {
      MMMQ_CI: HASH,
      S: 'read, publish:a.*',
      MMMQ_AUTH_TOKENS: JSON.stringify([
        { name: 'b', sha256: 'c'.repeat(64), scopes: ['admin'], rate: { 'per-second': 5 } },
      ]),
      MMMQ_ADMIN_HOST: '0.0.0.0',
      MMMQ_ADMIN_ALLOWED_HOSTS: 'billing.internal,10.0.0.0/8,fd00::/8',
      MMMQ_LOG_FORMAT: 'json',
      MMMQ_TOKEN: 'for the command line',
      SERVER_TLS_CERT_FILE: 'tls.crt',
      SERVER_TLS_KEY_FILE: 'tls.key',
    });
    expect(operations.auth.tokens).toMatchObject([
      { sha256: HASH, scopes: ['read', 'publish:a.*'] },
      { name: 'b', rate: { perSecond: 5 } },
    ]);
    expect(operations.admin.allowedHosts).toEqual(['billing.internal', '10.0.0.0/8', 'fd00::/8']);
    expect([log.format, server.tls?.keyFile]).toEqual(['json', join(cwd, 'tls.key')]);
  });

  it.each([
    [policy('delivered: false'), 'must have a limit: max-age-ms, max-bytes or delivered: true'],
    [policy('delivered: yes'), 'must be true or false'],
    [policy('max-bytes: 1, undelivered: drop'), 'must be keep or delete'],
    [policy('max-age-ms: 2 weeks'), 'may have the unit ms, s, m, h or d'],
    [policy('max-bytes: 2 gigs'), 'may have the unit B, KB'],
    [policy('max-age: 1d'), 'did you mean max-age-ms?'],
    ['mmmq: { admin: { prot: 1 } }', 'did you mean port?'],
    ['mmmq: { admin: { host: 0.0.0.0 } }', 'mmmq.admin.host = "0.0.0.0": must be a loopback address'],
    ['mmmq: { admin: { allowed-hosts: [10.0.0.0/33] } }', 'CIDR range'],
    ['server: { tls: { cert-file: a } }', 'server.tls.key-file: is missing'],
    [auth(`tokens: [${TOKEN}, ${TOKEN}]`), 'tokens[1].sha256 = (hidden): must differ from'],
    [auth(`tokens: [${TOKEN.replace('read', 'write')}]`), 'scopes[0] = "write": must be read, operate'],
    [auth(`tokens: [${TOKEN.replace('read', 'publish:a..b')}]`), 'empty word'],
    [auth(`jwt: { ${JWT} }`), 'jwks-url: is missing'],
    [auth(`jwt: { ${JWT}, jwks-file: a, jwks-url: 'https://a' }`), 'remove one of them'],
    [auth(`jwt: { ${JWT}, jwks-url: 'http://login.example.com' }`), 'must be an https:// URL'],
    [dispatcher('patterns: [a], start: 2026-02-30T00:00:00Z'), 'RFC 3339'],
    [dispatcher('patterns: [a], start: 2026-13-01T00:00:00Z'), 'RFC 3339'],
    [dispatcher('patterns: [a], start: 2026-02-01T00:00:00'), 'RFC 3339'],
    [dispatcher('patterns: [**]'), 'quote the pattern'],
    [dispatcher('patterns: [a, *]'), 'quote the pattern'],
    ['mmmq:\n  metrics:\n    topics:\n      - *.created', 'quote the pattern'],
  ])('reject %s', (yaml, rule) => {
    expect(errorText(yaml)).toContain(rule);
  });

  it.each(['', '[]', '{'])('reject %j as the tokens variable, which would leave the broker open', (value) => {
    expect(errorText('', { MMMQ_AUTH_TOKENS: value })).toContain('must be a non-empty list');
  });

  it.each<[string, Record<string, string>?]>([
    [auth('tokens: [{ name: a, sha256: hunter2, scopes: [read] }]')],
    [auth('tokens: [{ name: a, token: hunter2 }]')],
    [auth('tokens: [hunter2]')],
    [auth('tokens: hunter2')],
    [auth(`jwt: { ${JWT}, jwks-url: 'https://a:hunter2@b' }`)],
    ['auth: { tokens: [hunter2] }'],
    ['mmmq: { access: { tokens: [hunter2] } }'],
    [`server: { port: mmmq_${'hunter2'.repeat(6)} }`],
    ['', { MMMQ_AUTH_TOKENS: '[{ hunter2' }],
    ['', { MMMQ_AUTH_TOKENS: '[{ sha256: hunter2 }]' }],
    ['', { MMMQ_AUTH_TOKEN: 'hunter2' }],
  ])('never repeat the secret in %s %j', (...[yaml, env]) => {
    expect(errorText(yaml, env)).not.toContain('hunter2');
  });

  it('are validated in code too', () => {
    expect(operationsSettings({}, 'test')).toEqual(load('').operations);
    expect(() => operationsSettings({ broker: {} } as never, 'test')).toThrow(
      '- broker = {}: is unknown; expected one of admin, auth, metrics (test)',
    );
    expect(() => brokerSettings({ retention: { policies: [{ patterns: ['a'] }] } }, 'test')).toThrow(
      'maxAgeMs, maxBytes or',
    );
  });
});

import { BROKER_ROWS } from './broker.rows.js';
import { DISPATCHER_ROWS } from './dispatcher.rows.js';
import { secretProblem } from './endpoint-problems.js';
import { OPERATIONS_ROWS } from './operations.rows.js';
import { SCHEDULE_ROWS } from './schedule.rows.js';
import { ADDRESS, PATH, type Setting, type SettingRows } from './setting-row.js';
import { integer, map, oneOf } from './setting.rule.js';

/**
 * The single source for defaults, validation, environment variables, config/mmmq.yaml, .env.example and
 * docs/reference/settings.md. Keys are paths in the settings file; `[]` means each item of a list.
 */
export const SETTINGS = withVariables({
  'server.host': {
    default: '127.0.0.1',
    rule: ADDRESS,
    meaning: 'Address to listen on; the default is local only, and 0.0.0.0 is every IPv4 address',
  },
  'server.port': {
    default: 8080,
    rule: integer(0, 65_535),
    meaning: 'Port to listen on; 0 picks a free port',
    fallbackVariable: 'PORT',
  },
  'server.max-connections': {
    default: 10_000,
    rule: integer(1, 1_000_000),
    meaning: 'Maximum open client connections; further ones are closed without a response',
  },
  'server.tls.cert-file': {
    rule: PATH,
    meaning: 'PEM file with the certificate and its chain; with it, both ports serve HTTPS only',
    example: '/etc/mmmq/tls/tls.crt',
  },
  'server.tls.key-file': {
    rule: PATH,
    meaning: 'PEM file with the private key, without a passphrase',
    example: '/etc/mmmq/tls/tls.key',
  },
  ...BROKER_ROWS,
  ...OPERATIONS_ROWS,
  'mmmq.log.format': {
    default: 'text',
    rule: oneOf('text', 'json'),
    meaning: 'Format of the log; json writes one object per line',
  },
  'mmmq.secrets': {
    rule: map('names, each with env:<variable> or file:<path>', secretProblem),
    meaning: 'Secrets that dispatchers refer to by name; they are read at startup',
    example: { 'crm-token': 'env:CRM_TOKEN', 'crm-signing': 'file:/run/secrets/crm-signing' },
    isOptIn: true,
  },
  ...SCHEDULE_ROWS,
  ...DISPATCHER_ROWS,
} as const satisfies SettingRows);

interface Variables {
  /** Environment variables that override the file. The first one that is set wins. */
  readonly variables: readonly string[];
}

/** `server.max-connections` has the variable `SERVER_MAX_CONNECTIONS`. A map or a part of a list's item has none. */
function withVariables<Rows extends SettingRows>(rows: Rows): Rows & Record<keyof Rows, Variables> {
  const completed = Object.entries(rows).map(([path, row]) => {
    const hasVariable = !path.includes('[]') && row.rule.kind !== 'map';
    const variables = hasVariable ? [path.toUpperCase().replace(/[.-]/g, '_')] : [];
    if (row.fallbackVariable !== undefined) variables.push(row.fallbackVariable);
    return [path, { ...row, variables }];
  });
  return Object.fromEntries(completed);
}

export type SettingPath = keyof typeof SETTINGS;

/** The table in file order. */
export const SETTING_ROWS: ReadonlyMap<string, Setting & Variables> = new Map(Object.entries(SETTINGS));

/** A variable with this prefix that is not in the table is an error. */
export const VARIABLE_PREFIX = 'MMMQ_';

/** Names the settings file. It is not in the table because it cannot be set in that file. */
export const CONFIG_FILE_VARIABLE = 'MMMQ_CONFIG_FILE';

/** Holds `mmmq.auth.tokens` as JSON or YAML. Its tokens are added to those of the file. */
export const TOKENS_VARIABLE = 'MMMQ_AUTH_TOKENS';

/** Read by the commands that call a running broker. They may share a shell or a `.env` file with the broker. */
export const CLIENT_VARIABLES: readonly string[] = ['MMMQ_TOKEN', 'MMMQ_TOKEN_FILE', 'MMMQ_URL', 'MMMQ_ADMIN_URL'];

/** Relative to the working directory. */
export const DEFAULT_CONFIG_FILE = 'config/mmmq.yaml';

import {
  BROKER_SCHEMA,
  BROKER_SCHEMA_RULE,
  brokerSchemaProblem,
  dispatcherNameProblem,
  ExactUrl,
  Host,
  KafkaTarget,
  MESSAGE_MAX_BYTES,
  postgresUrlProblem,
  scopeProblem,
  tokenNameProblem,
} from '../../core/index.js';
import { cronProblem, timezoneProblem } from './cron.js';
import { filterHeaderProblem, requestHeaderProblem, secretNameProblem, secretProblem } from './endpoint-problems.js';
import { messageProblem, scheduleNameProblem } from './schedule-problems.js';
import { boolean, data, decimal, integer, map, oneOf, text, textList, type SettingRule } from './setting.rule.js';
import {
  addressProblem,
  allowedHostProblem,
  blankProblem,
  jwksUrlProblem,
  pathProblem,
  patternProblem,
  ruleBroken,
  sha256Problem,
  startProblem,
} from './value-problems.js';

/** One row of the settings table. `Default` is undefined if the setting has no default. */
export interface Setting<Default> {
  readonly default: Default;
  readonly rule: SettingRule;
  /** One sentence, including the unit. */
  readonly meaning: string;
  /** Environment variables that override the file. The first one that is set wins. */
  readonly variables: readonly string[];
  /** Shown if there is no default. */
  readonly example?: string | number | object;
  /** Commented out in the example, because the presence of the setting changes behaviour. */
  readonly isOptIn?: boolean;
}

const MAX_TIMER_MS = 2_147_483_647;
/** One day. Even with jitter, this is far below the timer limit. */
const MAX_BACKOFF_MS = 86_400_000;
const TIB = 2 ** 40;
const DAY_MS = 86_400_000;
const MAX_AGE_MS = 36_600 * DAY_MS;

const ADDRESS = text('a host name or an IP address, without protocol and port', addressProblem);
const PATH = text('a non-blank path without control characters', pathProblem);
const PATTERNS = textList('a non-empty list of topic patterns', patternProblem);
const RATE = integer(1, 1_000_000_000);

/**
 * The single source for defaults, validation, environment variables, config/mmmq.yaml, .env.example and
 * docs/reference/settings.md. Keys are paths in the settings file; `[]` means each item of a list.
 */
export const SETTINGS = {
  'server.host': {
    default: '127.0.0.1',
    rule: ADDRESS,
    meaning: 'Address to listen on; the default is local only, and 0.0.0.0 is every IPv4 address',
    variables: ['SERVER_HOST'],
  },
  'server.port': {
    default: 8080,
    rule: integer(0, 65_535),
    meaning: 'Port to listen on; 0 picks a free port',
    variables: ['SERVER_PORT', 'PORT'],
  },
  'server.max-connections': {
    default: 10_000,
    rule: integer(1, 1_000_000),
    meaning: 'Maximum open client connections; further ones are closed without a response',
    variables: ['SERVER_MAX_CONNECTIONS'],
  },
  'server.tls.cert-file': {
    default: undefined,
    rule: PATH,
    meaning: 'PEM file with the certificate and its chain; with it, both ports serve HTTPS only',
    variables: ['SERVER_TLS_CERT_FILE'],
    example: '/etc/mmmq/tls/tls.crt',
  },
  'server.tls.key-file': {
    default: undefined,
    rule: PATH,
    meaning: 'PEM file with the private key, without a passphrase',
    variables: ['SERVER_TLS_KEY_FILE'],
    example: '/etc/mmmq/tls/tls.key',
  },
  'mmmq.broker.engine': {
    default: 'file',
    rule: oneOf('file', 'postgres', 'kafka'),
    meaning: 'Where messages are stored; several nodes can share postgres or kafka',
    variables: ['MMMQ_BROKER_ENGINE'],
  },
  'mmmq.broker.postgres.url': {
    default: undefined,
    rule: text('a postgres:// URL', postgresUrlProblem),
    meaning: 'Database of the postgres engine',
    variables: ['MMMQ_BROKER_POSTGRES_URL'],
    example: 'postgres://mmmq@localhost:5432/shop',
  },
  'mmmq.broker.postgres.schema': {
    default: BROKER_SCHEMA,
    rule: text(BROKER_SCHEMA_RULE, brokerSchemaProblem),
    meaning: 'Schema that the engine creates and owns; nodes with the same schema form one broker',
    variables: ['MMMQ_BROKER_POSTGRES_SCHEMA'],
  },
  'mmmq.broker.postgres.max-connections': {
    default: 10,
    rule: integer(3, 1000),
    meaning: 'Maximum database connections of one node',
    variables: ['MMMQ_BROKER_POSTGRES_MAX_CONNECTIONS'],
  },
  'mmmq.broker.postgres.timeout-ms': {
    default: 5000,
    rule: integer(100, 600_000),
    meaning: 'Timeout of a database call in milliseconds, plus one second per MiB that it transfers',
    variables: ['MMMQ_BROKER_POSTGRES_TIMEOUT_MS'],
  },
  'mmmq.broker.postgres.lease-ms': {
    default: 10_000,
    rule: integer(1000, 600_000),
    meaning: 'Time in milliseconds after which other nodes take over the work of a node that has died',
    variables: ['MMMQ_BROKER_POSTGRES_LEASE_MS'],
  },
  'mmmq.broker.postgres.poll-interval-ms': {
    default: 50,
    rule: integer(1, 10_000),
    meaning: 'Time in milliseconds between two checks for what other nodes have stored',
    variables: ['MMMQ_BROKER_POSTGRES_POLL_INTERVAL_MS'],
  },
  'mmmq.broker.storage.root-dir': {
    default: './data',
    rule: PATH,
    meaning: 'Data directory, with one subdirectory per topic; a relative path starts at the working directory',
    variables: ['MMMQ_BROKER_STORAGE_ROOT_DIR'],
  },
  'mmmq.broker.storage.reserve-bytes': {
    default: 4_194_304,
    rule: integer(0, TIB),
    meaning: 'Bytes reserved for dead letters and checkpoints on a full disk; 0 disables the reserve',
    variables: ['MMMQ_BROKER_STORAGE_RESERVE_BYTES'],
  },
  'mmmq.broker.segment.max-bytes': {
    default: 67_108_864,
    rule: integer(1, TIB),
    meaning: 'Size in bytes at which a new segment starts; the last message of a segment may exceed it',
    variables: ['MMMQ_BROKER_SEGMENT_MAX_BYTES'],
  },
  'mmmq.broker.message.max-bytes': {
    default: 1_048_576,
    rule: integer(1, MESSAGE_MAX_BYTES),
    meaning: 'Maximum request body of a publish in bytes; a larger one is rejected with 413',
    variables: ['MMMQ_BROKER_MESSAGE_MAX_BYTES'],
  },
  'mmmq.broker.batch.max-messages': {
    default: 10_000,
    rule: integer(1, 100_000),
    meaning: 'Maximum messages in a published batch; a larger batch is rejected with 413',
    variables: ['MMMQ_BROKER_BATCH_MAX_MESSAGES'],
  },
  'mmmq.broker.batch.max-bytes': {
    default: 16_777_216,
    rule: integer(1, 268_435_456),
    meaning: 'Maximum request body of a published batch in bytes; a larger one is rejected with 413',
    variables: ['MMMQ_BROKER_BATCH_MAX_BYTES'],
  },
  'mmmq.broker.pending.max-bytes': {
    default: 67_108_864,
    rule: integer(1, TIB, ', at least message.max-bytes and batch.max-bytes'),
    meaning: 'Maximum bytes of publishes in flight across the broker; further ones are rejected with 429',
    variables: ['MMMQ_BROKER_PENDING_MAX_BYTES'],
  },
  'mmmq.broker.topics.max-count': {
    default: 100_000,
    rule: integer(1, 10_000_000),
    meaning: 'Maximum number of topics; a publish that would create another is rejected with 507',
    variables: ['MMMQ_BROKER_TOPICS_MAX_COUNT'],
  },
  'mmmq.broker.topics.max-ids': {
    default: 12_000_000,
    // With capacity for only a few topics, the topics of one batch would evict each other on every message.
    rule: integer(1_000_000, 1_000_000_000),
    meaning: 'Maximum message ids cached for all topics, at 24 to 48 bytes each; others are reloaded from the log',
    variables: ['MMMQ_BROKER_TOPICS_MAX_IDS'],
  },
  'mmmq.broker.delay.max-ms': {
    default: 366 * DAY_MS,
    rule: integer(0, MAX_AGE_MS),
    meaning: 'Longest delay of a message in milliseconds; a longer one is rejected with 400',
    variables: ['MMMQ_BROKER_DELAY_MAX_MS'],
  },
  'mmmq.broker.delay.max-pending': {
    default: 5_000_000,
    rule: integer(0, 100_000_000),
    meaning: 'Maximum pending delayed messages, at about 50 bytes of memory each; a further one is rejected with 507',
    variables: ['MMMQ_BROKER_DELAY_MAX_PENDING'],
  },
  'mmmq.broker.delay.compact-bytes': {
    default: 16 * 1024 * 1024,
    rule: integer(1024, TIB),
    meaning: 'Bytes of finished messages from which the delay log is compacted, once they are half of it',
    variables: ['MMMQ_BROKER_DELAY_COMPACT_BYTES'],
  },
  'mmmq.broker.retention.check-interval-ms': {
    default: 60_000,
    rule: integer(1, MAX_TIMER_MS),
    meaning: 'Time between two retention sweeps in milliseconds',
    variables: ['MMMQ_BROKER_RETENTION_CHECK_INTERVAL_MS'],
  },
  'mmmq.broker.retention.id-grace-ms': {
    default: 3_600_000,
    rule: integer(0, MAX_AGE_MS),
    meaning:
      'Minimum age in milliseconds of a segment whose message ids still serve deduplication, before it is deleted',
    variables: ['MMMQ_BROKER_RETENTION_ID_GRACE_MS'],
  },
  'mmmq.broker.retention.policies[].patterns': {
    default: undefined,
    rule: PATTERNS,
    meaning: 'Topics of the policy; the first policy that matches a topic applies',
    variables: [],
    example: ['order.**'],
  },
  'mmmq.broker.retention.policies[].max-age-ms': {
    default: undefined,
    rule: integer(1, MAX_AGE_MS),
    meaning: 'Age in milliseconds after which a segment is deleted',
    variables: [],
    example: '7d',
  },
  'mmmq.broker.retention.policies[].max-bytes': {
    default: undefined,
    rule: integer(1, Number.MAX_SAFE_INTEGER),
    meaning: 'Size of each topic in bytes above which its oldest segments are deleted',
    variables: [],
    example: '10GB',
    isOptIn: true,
  },
  'mmmq.broker.retention.policies[].delivered': {
    default: false,
    rule: boolean(),
    meaning: 'Whether a segment is deleted once every dispatcher has delivered it',
    variables: [],
  },
  'mmmq.broker.retention.policies[].undelivered': {
    default: 'keep',
    rule: oneOf('keep', 'delete'),
    meaning: 'Whether the limits also delete messages that are not yet delivered',
    variables: [],
  },
  'mmmq.admin.port': {
    default: undefined,
    rule: integer(0, 65_535),
    meaning: 'Port of the admin API, the console and the metrics; without it they are off, and 0 picks a free port',
    variables: ['MMMQ_ADMIN_PORT'],
    example: 8090,
    isOptIn: true,
  },
  'mmmq.admin.host': {
    default: '127.0.0.1',
    rule: ADDRESS,
    meaning: 'Address of the admin port; any but a loopback address needs authentication',
    variables: ['MMMQ_ADMIN_HOST'],
  },
  'mmmq.admin.allowed-hosts': {
    default: undefined,
    rule: textList('a list of host names, IP addresses and CIDR ranges', allowedHostProblem, 0),
    meaning: 'Hosts that a dispatcher added at run time may deliver to',
    variables: ['MMMQ_ADMIN_ALLOWED_HOSTS'],
    example: ['billing.internal', '10.0.0.0/8'],
    isOptIn: true,
  },
  'mmmq.admin.audit-max-age-ms': {
    default: 366 * DAY_MS,
    rule: integer(1, MAX_AGE_MS),
    meaning: 'Time in milliseconds that audit entries are kept',
    variables: ['MMMQ_ADMIN_AUDIT_MAX_AGE_MS'],
  },
  'mmmq.auth.tokens[].name': {
    default: undefined,
    rule: text('up to 100 letters, digits, ".", "_", "@" and "-"', tokenNameProblem),
    meaning: 'Name of the client in logs and in the audit log; must be unique',
    variables: [],
    example: 'orders-service',
  },
  'mmmq.auth.tokens[].sha256': {
    default: undefined,
    rule: text('64 hexadecimal digits', sha256Problem),
    meaning: 'SHA-256 hash of the token, as printed by "mmmq token create"',
    variables: [],
    example: '${ORDERS_TOKEN_SHA256}',
  },
  'mmmq.auth.tokens[].scopes': {
    default: undefined,
    rule: textList('a non-empty list of publish:<pattern>, read, operate and admin', scopeProblem),
    meaning: 'What the token may do',
    variables: [],
    example: ['publish:order.**'],
  },
  'mmmq.auth.tokens[].rate.per-second': {
    default: undefined,
    rule: RATE,
    meaning: 'Messages per second that the token may publish; further ones are rejected with 429',
    variables: [],
    example: 1000,
  },
  'mmmq.auth.tokens[].rate.burst': {
    default: undefined,
    rule: RATE,
    meaning: 'Messages that the token may publish at once after a pause; by default one second of its rate',
    variables: [],
    example: 5000,
  },
  'mmmq.auth.jwt.jwks-file': {
    default: undefined,
    rule: PATH,
    meaning: 'File with the JSON Web Key Set of the issuer, instead of a URL',
    variables: ['MMMQ_AUTH_JWT_JWKS_FILE'],
    example: '/etc/mmmq/jwks.json',
    isOptIn: true,
  },
  'mmmq.auth.jwt.jwks-url': {
    default: undefined,
    rule: text('an https:// URL, or an http:// URL of a loopback address', jwksUrlProblem),
    meaning: 'URL of the JSON Web Key Set of the issuer',
    variables: ['MMMQ_AUTH_JWT_JWKS_URL'],
    example: 'https://login.example.com/.well-known/jwks.json',
  },
  'mmmq.auth.jwt.issuer': {
    default: undefined,
    rule: text('non-blank text', blankProblem),
    meaning: 'Required "iss" claim',
    variables: ['MMMQ_AUTH_JWT_ISSUER'],
    example: 'https://login.example.com/',
  },
  'mmmq.auth.jwt.audience': {
    default: undefined,
    rule: text('non-blank text', blankProblem),
    meaning: 'Required "aud" claim',
    variables: ['MMMQ_AUTH_JWT_AUDIENCE'],
    example: 'mmmq',
  },
  'mmmq.auth.jwt.rate.per-second': {
    default: undefined,
    rule: RATE,
    meaning: 'Messages per second that each subject may publish; further ones are rejected with 429',
    variables: ['MMMQ_AUTH_JWT_RATE_PER_SECOND'],
    example: 1000,
  },
  'mmmq.auth.jwt.rate.burst': {
    default: undefined,
    rule: RATE,
    meaning: 'Messages that each subject may publish at once after a pause; by default one second of its rate',
    variables: ['MMMQ_AUTH_JWT_RATE_BURST'],
    example: 5000,
  },
  'mmmq.metrics.topics': {
    default: undefined,
    rule: textList('a list of topic patterns', patternProblem, 0),
    meaning: 'Topics that get their own label in the metrics',
    variables: ['MMMQ_METRICS_TOPICS'],
    example: ['order.*'],
    isOptIn: true,
  },
  'mmmq.log.format': {
    default: 'text',
    rule: oneOf('text', 'json'),
    meaning: 'Format of the log; json writes one object per line',
    variables: ['MMMQ_LOG_FORMAT'],
  },
  'mmmq.secrets': {
    default: undefined,
    rule: map('names, each with env:<variable> or file:<path>', secretProblem),
    meaning: 'Secrets that dispatchers refer to by name; they are read at startup',
    variables: [],
    example: { 'crm-token': 'env:CRM_TOKEN', 'crm-signing': 'file:/run/secrets/crm-signing' },
    isOptIn: true,
  },
  'mmmq.schedules[].name': {
    default: undefined,
    rule: text('up to 64 letters, digits, ".", "_" and "-"', scheduleNameProblem),
    meaning: 'Name of the schedule, and part of the id of its messages; must be unique, ignoring case',
    variables: [],
    example: 'daily-report',
  },
  'mmmq.schedules[].cron': {
    default: undefined,
    rule: text('a cron expression with five fields, or six with seconds first', cronProblem),
    meaning: 'When to publish; quote an expression that starts with *',
    variables: [],
    example: '0 9 * * MON-FRI',
  },
  'mmmq.schedules[].timezone': {
    default: 'UTC',
    rule: text('an IANA time zone, such as Europe/Berlin', timezoneProblem),
    meaning: 'Time zone of the cron expression',
    variables: [],
  },
  'mmmq.schedules[].topic': {
    default: undefined,
    rule: text('a topic', (topic) => messageProblem({ topic })),
    meaning: 'Topic to publish to',
    variables: [],
    example: 'report.due',
  },
  'mmmq.schedules[].content': {
    default: undefined,
    rule: data('a JSON value', (content) =>
      typeof content === 'symbol' ? 'must be a JSON value' : messageProblem({ content }),
    ),
    meaning: 'Content of each message; by default an empty object',
    variables: [],
    example: { kind: 'daily' },
  },
  'mmmq.schedules[].key': {
    default: undefined,
    rule: text('a key of 1 to 256 bytes', (key) => messageProblem({ key })),
    meaning: 'Ordering key of each message',
    variables: [],
    example: 'reports',
    isOptIn: true,
  },
  'mmmq.schedules[].headers': {
    default: undefined,
    rule: data('header names, each with text', (headers) =>
      messageProblem({ headers: headers as Record<string, string> }),
    ),
    meaning: 'Headers of each message',
    variables: [],
    example: { region: 'eu' },
    isOptIn: true,
  },
  'mmmq.schedules[].missed': {
    default: 'last',
    rule: oneOf('last', 'skip'),
    meaning: 'What to publish after downtime: one message for the last missed time, or none',
    variables: [],
  },
  'mmmq.dispatchers[].name': {
    default: undefined,
    rule: text('a name in topic syntax, at most 100 characters, not starting with "dlq."', dispatcherNameProblem),
    meaning: 'Name of the dispatcher and its checkpoints; must be unique, ignoring case',
    variables: [],
    example: 'order-dispatcher',
  },
  'mmmq.dispatchers[].host': {
    default: undefined,
    rule: text('the http:// or https:// URL of a consumer', (url) => ruleBroken(() => Host.of(url))),
    meaning: 'Base URL of the consumer, which receives POST /messages',
    variables: [],
    example: 'http://localhost:8081',
  },
  'mmmq.dispatchers[].url': {
    default: undefined,
    rule: text('an http:// or https:// URL, with or without a query', (url) => ruleBroken(() => ExactUrl.of(url))),
    meaning: 'Exact URL that receives every request, instead of a host',
    variables: [],
    example: 'https://crm.example.com/hooks/orders',
    isOptIn: true,
  },
  'mmmq.dispatchers[].target': {
    default: undefined,
    rule: text('kafka:<destination>, a destination of mmmq.kafka', (target) =>
      ruleBroken(() => KafkaTarget.of(target)),
    ),
    meaning: 'Kafka destination to deliver to, instead of a host',
    variables: [],
    example: 'kafka:orders',
    isOptIn: true,
  },
  'mmmq.dispatchers[].patterns': {
    default: undefined,
    rule: PATTERNS,
    meaning:
      'Topics to deliver: * is one word, ** any number of words, ? one character; quote a pattern that starts with *',
    variables: [],
    example: ['order.**', 'payment.*'],
  },
  'mmmq.dispatchers[].start': {
    default: 'first',
    rule: text('first, end, or an RFC 3339 time with an offset', startProblem),
    meaning: 'Where a new dispatcher starts in the topics that already exist',
    variables: [],
  },
  'mmmq.dispatchers[].order': {
    default: 'topic',
    rule: oneOf('topic', 'key', 'none'),
    meaning: 'What is delivered in order: each topic, the messages of each key in a topic, or nothing',
    variables: [],
    isOptIn: true,
  },
  'mmmq.dispatchers[].concurrency': {
    default: undefined,
    rule: integer(1, 1024),
    meaning: 'Maximum attempts in flight over all topics; by default 128 in topic order, otherwise 16',
    variables: [],
    example: 128,
    isOptIn: true,
  },
  'mmmq.dispatchers[].window': {
    default: 1024,
    rule: integer(1, 2048, ', at least the concurrency'),
    meaning: 'Maximum unfinished keys per topic, unless the order is topic; a message without a key counts as one',
    variables: [],
    isOptIn: true,
  },
  'mmmq.dispatchers[].rate.per-second': {
    default: undefined,
    rule: decimal(0.001, 1_000_000),
    meaning: 'Maximum messages sent per second, resends included; without "rate" there is no limit',
    variables: [],
    example: 100,
  },
  'mmmq.dispatchers[].rate.burst': {
    default: 1,
    rule: integer(1, 1_000_000, ', at least the messages of a batch'),
    meaning: 'Messages that may be sent without a wait after an idle period',
    variables: [],
  },
  'mmmq.dispatchers[].ttl-ms': {
    default: undefined,
    rule: integer(1, Number.MAX_SAFE_INTEGER),
    meaning: 'Time to live in milliseconds, unless a message has a shorter one; an expired message is not sent',
    variables: [],
    example: 86_400_000,
    isOptIn: true,
  },
  'mmmq.dispatchers[].expired': {
    default: 'dead-letter',
    rule: oneOf('dead-letter', 'drop'),
    meaning: 'What becomes of a message whose time to live has ended',
    variables: [],
    isOptIn: true,
  },
  'mmmq.dispatchers[].timeout-ms': {
    default: 30_000,
    rule: integer(1, MAX_TIMER_MS),
    meaning: 'Timeout of one attempt in milliseconds, from connect to the last byte of the response',
    variables: [],
  },
  'mmmq.dispatchers[].max-resends': {
    default: 3,
    rule: integer(0, 1000),
    meaning: 'Resends after a NACK before the message becomes a dead letter',
    variables: [],
  },
  'mmmq.dispatchers[].max-attempts': {
    default: undefined,
    rule: integer(1, 1_000_000),
    meaning: 'Attempts of any outcome before the message becomes a dead letter; counted since startup',
    variables: [],
    example: 10,
    isOptIn: true,
  },
  'mmmq.dispatchers[].answer': {
    default: 'verdict',
    rule: oneOf('verdict', 'status'),
    meaning: 'What acknowledges a message: an ACK in the body, or any 2xx status without a NACK',
    variables: [],
    isOptIn: true,
  },
  'mmmq.dispatchers[].body': {
    default: 'message',
    rule: oneOf('message', 'content', 'cloudevents-binary', 'cloudevents-structured'),
    meaning: 'What a request contains: the stored message, only its content, or a CloudEvent',
    variables: [],
    isOptIn: true,
  },
  'mmmq.dispatchers[].headers': {
    default: undefined,
    rule: map('header names, each with text or { secret: <name> }', requestHeaderProblem),
    meaning: 'Headers that are sent with every request',
    variables: [],
    example: { authorization: { secret: 'crm-token' } },
    isOptIn: true,
  },
  'mmmq.dispatchers[].signing-secrets': {
    default: undefined,
    rule: textList('a non-empty list of names of secrets', secretNameProblem),
    meaning: 'Secrets that sign every request as in Standard Webhooks, with one signature each',
    variables: [],
    example: ['crm-signing'],
    isOptIn: true,
  },
  'mmmq.dispatchers[].ca-secret': {
    default: undefined,
    rule: text('the name of a secret', secretNameProblem),
    meaning: 'Secret with the PEM certificates to trust, instead of the default authorities',
    variables: [],
    example: 'crm-ca',
    isOptIn: true,
  },
  'mmmq.dispatchers[].proxy': {
    default: false,
    rule: boolean(),
    meaning: 'Whether to connect through the proxy in the environment variable HTTPS_PROXY',
    variables: [],
    isOptIn: true,
  },
  'mmmq.dispatchers[].filter.headers': {
    default: undefined,
    rule: map('at least one header name, each with a list of values', filterHeaderProblem, 1),
    meaning: 'Message headers and their accepted values; other messages are passed without a request',
    variables: [],
    example: { region: ['eu', 'uk'] },
  },
  'mmmq.dispatchers[].backoff.initial-ms': {
    default: 1000,
    rule: integer(1, MAX_BACKOFF_MS),
    meaning: 'Delay before the first resend in milliseconds; each further delay doubles',
    variables: [],
  },
  'mmmq.dispatchers[].backoff.max-ms': {
    default: 60_000,
    rule: integer(1, MAX_BACKOFF_MS, ', at least the initial delay'),
    meaning: 'Maximum delay between attempts in milliseconds',
    variables: [],
  },
  'mmmq.dispatchers[].batch.max-messages': {
    default: undefined,
    rule: integer(1, 1000),
    meaning: 'Maximum messages per POST /messages/batch; without "batch", each message is sent alone',
    variables: [],
    example: 100,
  },
  'mmmq.dispatchers[].batch.max-bytes': {
    default: 1_048_576,
    rule: integer(1, 16_777_216),
    meaning: 'Maximum request body of a batch in bytes; a larger message is sent as a batch of one',
    variables: [],
  },
} as const satisfies Record<string, Setting<string | number | boolean | undefined>>;

export type SettingPath = keyof typeof SETTINGS;

/** The table in file order. */
export const SETTING_ROWS: ReadonlyMap<string, Setting<string | number | boolean | undefined>> = new Map(
  Object.entries(SETTINGS),
);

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

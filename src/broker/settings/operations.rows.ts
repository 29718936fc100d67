import { scopeProblem, tokenNameProblem } from '../../core/index.js';
import { DAY_MS, MAX_AGE_MS, ADDRESS, PATH, RATE, type SettingRows } from './setting-row.js';
import { integer, text, textList } from './setting.rule.js';
import { allowedHostProblem, blankProblem, jwksUrlProblem, patternProblem, sha256Problem } from './value-problems.js';

/** The rows of the settings table for the admin API, authentication and metrics. */
export const OPERATIONS_ROWS = {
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
} as const satisfies SettingRows;

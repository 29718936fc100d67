import type { KafkaProtocolOptions } from '../protocol/index.js';
import {
  checkSecurityProfile,
  SecurityProfile,
  type SecurityCredentials,
  type SecurityMaterial,
} from '../security/index.js';
import { credentialsOf } from './credentials.settings.js';
import { rules, type KafkaOptions } from './kafka.options.js';

export const CONNECTION_OPTION_NAMES = [
  'clusterId',
  'bootstrapServers',
  'clientId',
  'securityProfile',
  'credentials',
  'allowPlaintext',
  'connectTimeoutMs',
  'secretRefreshMs',
  'secretMaxAgeMs',
  'acceptedClientVersion',
] as const;

/** How any Kafka client of mmmq reaches its cluster. */
export interface KafkaConnectionOptions extends Pick<
  KafkaOptions,
  Exclude<(typeof CONNECTION_OPTION_NAMES)[number], 'clusterId'>
> {
  /** Expected cluster id (`kafka-cluster.sh cluster-id`). If it is given, any other cluster is rejected. */
  readonly clusterId?: string | undefined;
}

/** Validated connection options with defaults applied. Contains no secrets. */
export interface ConnectionSettings {
  readonly clusterId: string | undefined;
  readonly bootstrapServers: readonly BootstrapServer[];
  readonly clientId: string;
  readonly connectTimeoutMs: number;
  readonly securityProfile: SecurityProfile;
  /** Undefined if the profile needs none and none are given. */
  readonly credentials: SecurityCredentials | undefined;
  readonly secretRefreshMs: number;
  readonly secretMaxAgeMs: number;
  readonly acceptedClientVersion: string | undefined;
}

export interface BootstrapServer {
  readonly host: string;
  readonly port: number;
}

const DAY_MS = 86_400_000;
export const CONNECT_RULE = { min: 1, max: 60_000, byDefault: 5000 };
const REFRESH_RULE = { min: 1000, max: DAY_MS, byDefault: 60_000 };
const IDENTIFIER = /^[\x21-\x7e]{1,200}$/;
const VERSION = /^\d+\.\d+\.\d+$/;
const SERVER = /^(?:\[(?<v6>[0-9A-Fa-f:.]+)\]|(?<name>[A-Za-z0-9._-]{1,253})):(?<port>\d{1,5})$/;

/**
 * Validates the connection options and ignores all others.
 * @throws {InvalidValueError} if an option is invalid; never includes a secret value
 */
export function connectionSettings(
  options: KafkaConnectionOptions,
  env: NodeJS.ProcessEnv = process.env,
): ConnectionSettings {
  const { clusterId, securityProfile, clientId = 'mmmq', allowPlaintext = false, acceptedClientVersion } = options;
  oneOf('securityProfile', securityProfile, Object.values(SecurityProfile));
  rules.boolean('allowPlaintext', allowPlaintext);
  if (acceptedClientVersion !== undefined && !VERSION.test(acceptedClientVersion))
    throw rules.invalid('acceptedClientVersion', acceptedClientVersion, 'must be an exact version, such as 1.35.0');
  const bootstrapServers = bootstrapServersOf(options.bootstrapServers);
  checkSecurityProfile(
    securityProfile,
    bootstrapServers.map(({ host }) => host),
    allowPlaintext,
    env,
  );
  return {
    clusterId: clusterId === undefined ? undefined : identifierOf('clusterId', clusterId),
    bootstrapServers,
    clientId: identifierOf('clientId', clientId),
    connectTimeoutMs: rules.integer('connectTimeoutMs', options.connectTimeoutMs, CONNECT_RULE),
    securityProfile,
    credentials: credentialsOf(options.credentials, securityProfile),
    ...secretTimesOf(options),
    acceptedClientVersion,
  };
}

/** The options of a connection that uses these secrets. */
export function protocolOptionsOf(
  { bootstrapServers, clientId, connectTimeoutMs }: ConnectionSettings,
  { tls, sasl }: SecurityMaterial,
  requestTimeoutMs: number,
): KafkaProtocolOptions {
  return { bootstrapServers, clientId, connectTimeoutMs, requestTimeoutMs, tls, sasl };
}

export function identifierOf(option: string, value: string): string {
  if (typeof value === 'string' && IDENTIFIER.test(value)) return value;
  throw rules.invalid(option, value, 'must be 1 to 200 printable ASCII characters without spaces');
}

export function oneOf(option: string, value: unknown, known: readonly string[]): void {
  if (typeof value !== 'string' || !known.includes(value))
    throw rules.invalid(option, value, `must be one of ${known.join(', ')}`);
}

function bootstrapServersOf(servers: readonly string[]): readonly BootstrapServer[] {
  if (!Array.isArray(servers) || servers.length === 0)
    throw rules.invalid(
      'bootstrapServers',
      undefined,
      'must be an array of at least one broker, such as ["kafka-1.example:9093"]',
    );
  return servers.map((server, index) => {
    const { v6, name, port } = (typeof server === 'string' ? SERVER.exec(server)?.groups : undefined) ?? {};
    const host = v6 ?? name;
    // Omit the value: it may contain a password.
    if (host === undefined || !(Number(port) >= 1 && Number(port) <= 65_535))
      throw rules.invalid(
        `bootstrapServers[${index}]`,
        undefined,
        'must be host:port, without a protocol, a user or a path',
      );
    return { host, port: Number(port) };
  });
}

function secretTimesOf(
  options: KafkaConnectionOptions,
): Pick<ConnectionSettings, 'secretRefreshMs' | 'secretMaxAgeMs'> {
  const secretRefreshMs = rules.integer('secretRefreshMs', options.secretRefreshMs, REFRESH_RULE);
  const rule = { min: 2 * secretRefreshMs, max: 30 * DAY_MS, byDefault: Math.max(DAY_MS, 2 * secretRefreshMs) };
  return { secretRefreshMs, secretMaxAgeMs: rules.integer('secretMaxAgeMs', options.secretMaxAgeMs, rule) };
}

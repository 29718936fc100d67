import { createHash } from 'node:crypto';
import {
  checkSecurityProfile,
  secretReferenceProblem,
  SecurityProfile,
  type SecurityCredentials,
} from '../security/index.js';
import { credentialsOf } from './credentials.settings.js';
import { destinationSettings, type DestinationSettings } from './destination.settings.js';
import {
  Activation,
  PRODUCER_PROFILE,
  rules,
  UNVERIFIED,
  type AttestationOptions,
  type KafkaOptions,
  type ProvisioningOptions,
} from './kafka.options.js';
import {
  checkRequestBytes,
  producerSettings,
  type ProducerSettings,
  type PublishSettings,
} from './producer.settings.js';

/** Validated options with defaults applied. Contains no secrets. */
export interface KafkaSettings {
  readonly activation: Activation;
  readonly clusterId: string;
  readonly bootstrapServers: readonly BootstrapServer[];
  readonly clientId: string;
  readonly connectTimeoutMs: number;
  readonly securityProfile: SecurityProfile;
  /** Undefined if the profile needs none and none are given. */
  readonly credentials: SecurityCredentials | undefined;
  readonly producerProfile: typeof PRODUCER_PROFILE;
  readonly producer: ProducerSettings;
  readonly publish: PublishSettings;
  readonly destinations: readonly DestinationSettings[];
  readonly attestation: AttestationSettings;
  /** Undefined if unverified. */
  readonly provisioning: ProvisioningOptions | undefined;
  readonly secretRefreshMs: number;
  readonly secretMaxAgeMs: number;
  readonly lateCapacity: number;
  readonly acceptedClientVersion: string | undefined;
  /** SHA-256 of all other fields. */
  readonly digest: string;
}

export interface BootstrapServer {
  readonly host: string;
  readonly port: number;
}

export interface AttestationSettings {
  readonly intervalMs: number;
  readonly failureThreshold: number;
  readonly successThreshold: number;
  readonly freshnessMs: number;
}

const DAY_MS = 86_400_000;
const OPTION_NAMES = [
  'activation',
  'clusterId',
  'bootstrapServers',
  'clientId',
  'securityProfile',
  'credentials',
  'allowPlaintext',
  'producerProfile',
  'connectTimeoutMs',
  'producer',
  'destinations',
  'attestation',
  'provisioning',
  'secretRefreshMs',
  'secretMaxAgeMs',
  'lateCapacity',
  'acceptedClientVersion',
];
const ATTESTATION_RULES = {
  intervalMs: { min: 100, max: 3_600_000, byDefault: 30_000 },
  failureThreshold: { min: 1, max: 100, byDefault: 3 },
  successThreshold: { min: 1, max: 100, byDefault: 2 },
} as const;
const CONNECT_RULE = { min: 1, max: 60_000, byDefault: 5000 };
const REFRESH_RULE = { min: 1000, max: DAY_MS, byDefault: 60_000 };
const LATE_RULE = { min: 1, max: 100_000, byDefault: 1000 };
const IDENTIFIER = /^[\x21-\x7e]{1,200}$/;
const VERSION = /^\d+\.\d+\.\d+$/;
const SERVER = /^(?:\[(?<v6>[0-9A-Fa-f:.]+)\]|(?<name>[A-Za-z0-9._-]{1,253})):(?<port>\d{1,5})$/;

/**
 * Validates the options, including cross-field rules, before any connection is opened or secret is read.
 * @throws {InvalidValueError} if an option is invalid; never includes a secret value
 */
export function kafkaSettings(options: KafkaOptions, env: NodeJS.ProcessEnv = process.env): KafkaSettings {
  rules.object('', options, OPTION_NAMES);
  const {
    activation = Activation.ACTIVE,
    securityProfile,
    producerProfile = PRODUCER_PROFILE,
    clientId = 'mmmq',
  } = options;
  const { clusterId, allowPlaintext = false, acceptedClientVersion } = options;
  oneOf('activation', activation, Object.values(Activation));
  if (activation === Activation.QUALIFICATION_ONLY && env['NODE_ENV'] === 'production')
    throw rules.invalid(
      'activation',
      activation,
      `must be ${Activation.ACTIVE} with NODE_ENV=production, because qualification is not checked otherwise`,
    );
  oneOf('producerProfile', producerProfile, [PRODUCER_PROFILE]);
  oneOf('securityProfile', securityProfile, Object.values(SecurityProfile));
  for (const [name, value] of Object.entries({ clusterId, clientId }))
    if (typeof value !== 'string' || !IDENTIFIER.test(value))
      throw rules.invalid(name, value, 'must be 1 to 200 printable ASCII characters without spaces');
  if (typeof allowPlaintext !== 'boolean')
    throw rules.invalid('allowPlaintext', allowPlaintext, 'must be true or false');
  if (acceptedClientVersion !== undefined && !VERSION.test(acceptedClientVersion))
    throw rules.invalid('acceptedClientVersion', acceptedClientVersion, 'must be an exact version, such as 1.35.0');
  const bootstrapServers = bootstrapServersOf(options.bootstrapServers);
  checkSecurityProfile(
    securityProfile,
    bootstrapServers.map(({ host }) => host),
    allowPlaintext,
    env,
  );
  const { producer, publish } = producerSettings(options.producer ?? {});
  const destinations = destinationSettings(options.destinations, producer.batchMaxBytes);
  checkRequestBytes(producer, destinations);
  const settings = {
    activation,
    clusterId,
    bootstrapServers,
    clientId,
    connectTimeoutMs: connectTimeoutOf(options.connectTimeoutMs, producer.maxBlockMs),
    securityProfile,
    credentials: credentialsOf(options.credentials, securityProfile),
    producerProfile,
    producer,
    publish,
    destinations,
    attestation: attestationOf(options.attestation ?? {}),
    provisioning: provisioningOf(options.provisioning, env),
    ...secretTimesOf(options),
    lateCapacity: rules.integer('lateCapacity', options.lateCapacity, LATE_RULE),
    acceptedClientVersion,
  };
  return { ...settings, digest: createHash('sha256').update(JSON.stringify(settings)).digest('hex') };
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

function connectTimeoutOf(value: number | undefined, maxBlockMs: number): number {
  const connectTimeoutMs = rules.integer('connectTimeoutMs', value, {
    ...CONNECT_RULE,
    byDefault: Math.min(CONNECT_RULE.byDefault, maxBlockMs),
  });
  if (connectTimeoutMs > maxBlockMs)
    throw rules.invalid('connectTimeoutMs', connectTimeoutMs, `must not exceed producer.maxBlockMs (${maxBlockMs})`);
  return connectTimeoutMs;
}

function secretTimesOf(options: KafkaOptions): Pick<KafkaSettings, 'secretRefreshMs' | 'secretMaxAgeMs'> {
  const secretRefreshMs = rules.integer('secretRefreshMs', options.secretRefreshMs, REFRESH_RULE);
  const rule = { min: 2 * secretRefreshMs, max: 30 * DAY_MS, byDefault: Math.max(DAY_MS, 2 * secretRefreshMs) };
  return { secretRefreshMs, secretMaxAgeMs: rules.integer('secretMaxAgeMs', options.secretMaxAgeMs, rule) };
}

function attestationOf(options: AttestationOptions): AttestationSettings {
  rules.object('attestation', options, [...Object.keys(ATTESTATION_RULES), 'freshnessMs']);
  const numbers = rules.integers('attestation', options, ATTESTATION_RULES);
  const { intervalMs, failureThreshold } = numbers;
  const byDefault = Math.min(DAY_MS, intervalMs * (failureThreshold + 1));
  const freshnessMs = rules.integer('attestation.freshnessMs', options.freshnessMs, { min: 1, max: DAY_MS, byDefault });
  if (freshnessMs <= intervalMs)
    throw rules.invalid(
      'attestation.freshnessMs',
      freshnessMs,
      `must be greater than attestation.intervalMs (${intervalMs})`,
    );
  return { ...numbers, freshnessMs };
}

function provisioningOf(
  options: KafkaOptions['provisioning'],
  env: NodeJS.ProcessEnv,
): ProvisioningOptions | undefined {
  if (options === undefined && env['NODE_ENV'] === 'production')
    throw rules.invalid(
      'provisioning',
      undefined,
      'is required with NODE_ENV=production: { file, publicKey } for signed evidence, ' +
        `or ${UNVERIFIED} to trust the broker-level settings`,
    );
  if (options === undefined || options === UNVERIFIED) return undefined;
  rules.object('provisioning', options, ['file', 'publicKey']);
  const { file, publicKey } = options;
  if (secretReferenceProblem(file) !== undefined || !file.startsWith('file:/'))
    throw rules.invalid(
      'provisioning.file',
      undefined,
      'must be a file:/absolute/path reference, because the signature is read from next to it',
    );
  const problem = secretReferenceProblem(publicKey);
  if (problem !== undefined) throw rules.invalid('provisioning.publicKey', undefined, problem);
  return { file, publicKey };
}

function oneOf(option: string, value: unknown, known: readonly string[]): void {
  if (typeof value !== 'string' || !known.includes(value))
    throw rules.invalid(option, value, `must be one of ${known.join(', ')}`);
}

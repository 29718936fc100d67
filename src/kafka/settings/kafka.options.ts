import { OptionRules } from '../../foundation/common/options/index.js';
import type { DestinationBinding } from '../../foundation/contracts/index.js';
import type { KafkaTokenProvider, SecretReference, SecurityProfile } from '../security/index.js';

export const rules = new OptionRules('Kafka');

/** Whether the selected profiles must be qualified. */
export const Activation = {
  ACTIVE: 'ACTIVE',
  /**
   * For qualification runs: accepts candidate cards and missing evidence, and never becomes ACTIVE_READY. Rejected with
   * NODE_ENV=production.
   */
  QUALIFICATION_ONLY: 'QUALIFICATION_ONLY',
} as const;
export type Activation = (typeof Activation)[keyof typeof Activation];

/** The only producer profile: `acks=all`, idempotent, with a finite deadline. */
export const PRODUCER_PROFILE = 'acknowledged-idempotent-v1';

/** References to the TLS secrets, in PEM format. */
export interface KafkaCertificateOptions {
  /** CA certificates for verifying the brokers. Node's built-in CAs by default. */
  readonly ca?: SecretReference | undefined;
  /** The client's certificate, followed by any intermediate ones. Required for mTLS and optional with SASL. */
  readonly cert?: SecretReference | undefined;
  /** The private key of `cert`. */
  readonly key?: SecretReference | undefined;
  /** The password of an encrypted `key`. */
  readonly keyPassword?: SecretReference | undefined;
}

/** Credentials for SCRAM and PLAIN. */
export interface KafkaCredentialsOptions extends KafkaCertificateOptions {
  /** The SASL user name, or an API key. */
  readonly username: SecretReference;
  /** The SASL password, or the API key's secret. */
  readonly password: SecretReference;
}

/** Credentials for mTLS and server-only TLS. */
export interface KafkaTlsCredentialsOptions extends KafkaCertificateOptions {
  readonly username?: undefined;
  readonly password?: undefined;
}

/** Credentials for OAUTHBEARER: either `token`, or `tokenEndpoint` with `clientId` and `clientSecret`. */
export interface KafkaOAuthCredentialsOptions extends KafkaTlsCredentialsOptions {
  /** An access token that something else renews. It is read, or the function is called, for each new connection. */
  readonly token?: SecretReference | KafkaTokenProvider | undefined;
  /** The `https` URL that issues tokens for the client credentials grant. On localhost, it may be `http`. */
  readonly tokenEndpoint?: string | undefined;
  /** The client's id at `tokenEndpoint`. */
  readonly clientId?: SecretReference | undefined;
  /** The client's secret at `tokenEndpoint`. */
  readonly clientSecret?: SecretReference | undefined;
  /** Scopes to request, separated by spaces. */
  readonly scope?: string | undefined;
  /** CA certificates for verifying the token endpoint. Node's built-in CAs by default. */
  readonly tokenEndpointCa?: SecretReference | undefined;
  /** SASL extensions, such as `{ logicalCluster: 'lkc-1' }`. */
  readonly extensions?: Readonly<Record<string, string>> | undefined;
}

/** Numbers are integers. Names ending in `Ms` are milliseconds. */
export interface KafkaProducerOptions {
  /**
   * The compression of batches. `none` by default. All size limits apply before
   * compression.
   */
  readonly compression?: 'none' | 'gzip' | 'snappy' | 'lz4' | 'zstd' | undefined;
  /** Maximum wait for admission: 0 to 60,000; 1000 by default. */
  readonly admissionTimeoutMs?: number | undefined;
  /** Maximum wait for buffer capacity and metadata: 1 to 60,000; 5000 by default. */
  readonly maxBlockMs?: number | undefined;
  /**
   * Time limit for a record, including retries: 100 to 600,000; 42,000 by default; at least requestTimeoutMs +
   * lingerMs.
   */
  readonly deliveryTimeoutMs?: number | undefined;
  /**
   * Timeout for one response: 50 to 300,000; 32,000 by default. Keep it above the broker's `replica.lag.time.max.ms`
   * and the longest throttle.
   */
  readonly requestTimeoutMs?: number | undefined;
  /**
   * How long a batch waits for more records: 0 to 10,000; 0 by default. Records that arrive while a batch is in flight
   * are batched anyway.
   */
  readonly lingerMs?: number | undefined;
  /**
   * Maximum batch size: 1024 to 64 MiB; 128 KiB by default. Raised for topics with larger records. Each topic's
   * `max.message.bytes` must allow its batches.
   */
  readonly batchMaxBytes?: number | undefined;
  /** Maximum size of all unsettled records: 1 MiB to 2 GiB; 32 MiB by default; at least maxRequestBytes. */
  readonly bufferMaxBytes?: number | undefined;
  /** Maximum request size: 16 KiB to 100 MiB; 4 MiB by default; must exceed the largest batch. */
  readonly maxRequestBytes?: number | undefined;
  /**
   * Maximum concurrent requests per broker, each on its own connection: 1 to 5; 5 by default. A partition has at most
   * one.
   */
  readonly maxInFlightRequests?: number | undefined;
  /** Maximum concurrent publishes: 1 to 10,000; 256 by default. */
  readonly maximumAdmitted?: number | undefined;
  /**
   * Maximum publish duration, which cannot be below its default. Default: admissionTimeoutMs + maxBlockMs +
   * deliveryTimeoutMs + 2000. The relay's claim lease must be longer.
   */
  readonly attemptBudgetMs?: number | undefined;
  /** How long shutdown or credential rotation waits for in-flight records: 0 to 600,000; 10,000 by default. */
  readonly drainTimeoutMs?: number | undefined;
}

/** An existing topic and its requirements. The topic is checked, never created or altered. */
export interface KafkaDestination extends DestinationBinding {
  /** Exact partition count, because another count would remap keys: 1 to 100,000. */
  readonly partitions: number;
  /** Replicas per partition: 1 to 100; 3 by default. */
  readonly minimumReplicationFactor?: number | undefined;
  /** `min.insync.replicas`: 1 to 100; 2 by default; at most minimumReplicationFactor. */
  readonly minimumInSyncReplicas?: number | undefined;
  /** `retention.ms`: 1000 ms to 10 years; 7 days by default. */
  readonly minimumRetentionMs?: number | undefined;
  /**
   * Minimum `retention.bytes` per partition; unlimited always passes. If omitted, the topic must have no size limit,
   * which would delete records early.
   */
  readonly minimumRetentionBytes?: number | undefined;
  /**
   * Requires `cleanup.policy=compact` and these minimums, instead of the two retention limits. The destination's
   * contract must have `compaction` too, with minimums that are no higher.
   */
  readonly compaction?: DestinationBinding['compaction'];
  /**
   * Encoded size of key, value and headers: up to 64 MiB, and not below its default. Default: maximumEnvelopeBytes +
   * 4096.
   */
  readonly maximumRecordBytes?: number | undefined;
  /** If false, a missing or mismatched topic rejects only this destination's events. True by default. */
  readonly required?: boolean | undefined;
}

/** How often topics are checked, and how many consecutive results change readiness. */
export interface AttestationOptions {
  /** Time between checks: 100 ms to 1 hour; 30,000 by default. */
  readonly intervalMs?: number | undefined;
  /** Consecutive failures before becoming not ready: 1 to 100; 3 by default. */
  readonly failureThreshold?: number | undefined;
  /** Consecutive successes before becoming ready again: 1 to 100; 2 by default. */
  readonly successThreshold?: number | undefined;
  /** Age at which a success expires: above intervalMs, up to 1 day; intervalMs × (failureThreshold + 1) by default. */
  readonly freshnessMs?: number | undefined;
}

/** Skips provisioning evidence: broker settings that the client cannot see are trusted. */
export const UNVERIFIED = 'UNVERIFIED';

/** Evidence of broker settings that the client cannot see, written and signed by the deployment pipeline. */
export interface ProvisioningOptions {
  /** `file:/absolute/path` of the evidence. The signature is read from the same path plus `.sig`. */
  readonly file: `file:/${string}`;
  /** PEM public key that verifies the signature: RSA, EC or Ed25519. */
  readonly publicKey: SecretReference;
}

/** Kafka publisher options. `clusterId`, `bootstrapServers`, `securityProfile` and `destinations` are required. */
export interface KafkaOptions {
  /**
   * `ACTIVE` by default. `DISABLED` opens no connection, starts no timer and reads no secret. `QUALIFICATION_ONLY` is
   * for the qualification tests.
   */
  readonly activation?: Activation | undefined;
  /** Expected cluster id (`kafka-cluster.sh cluster-id`). Any other cluster is rejected. */
  readonly clusterId: string;
  /** `host:port` of one or more brokers. */
  readonly bootstrapServers: readonly string[];
  /** Identifies this client in quotas and broker logs. `mmmq` by default. */
  readonly clientId?: string | undefined;
  /** How the client encrypts and authenticates, such as `kafka-sasl-ssl-scram-sha-512-v1`. */
  readonly securityProfile: SecurityProfile;
  /**
   * What the security profile needs. Rejected with plaintext. A secret is a reference, `env:NAME` or `file:/path`, and
   * never a literal.
   */
  readonly credentials?:
    KafkaCredentialsOptions | KafkaOAuthCredentialsOptions | KafkaTlsCredentialsOptions | undefined;
  /** Allows plaintext to remote hosts on a trusted network. False by default; ignored with NODE_ENV=production. */
  readonly allowPlaintext?: boolean | undefined;
  /** The only profile is `acks=all` with idempotence. Default `acknowledged-idempotent-v1`. */
  readonly producerProfile?: typeof PRODUCER_PROFILE | undefined;
  /**
   * Timeout for TCP, TLS and SASL together: 1 to 60,000; 5000 by default; at most `producer.maxBlockMs`. Version
   * negotiation gets as long again.
   */
  readonly connectTimeoutMs?: number | undefined;
  readonly producer?: KafkaProducerOptions | undefined;
  /** Must include every binding revision that may still be pending in the outbox. */
  readonly destinations: readonly KafkaDestination[];
  readonly attestation?: AttestationOptions | undefined;
  /**
   * Evidence of broker-level settings. If given, nothing is published unless it is valid. `UNVERIFIED` trusts the
   * settings. With NODE_ENV=production, this option is required. Default: `UNVERIFIED` outside production.
   */
  readonly provisioning?: ProvisioningOptions | typeof UNVERIFIED | undefined;
  /** Time between secret reads: 1000 ms to 1 day; 60,000 by default. */
  readonly secretRefreshMs?: number | undefined;
  /**
   * How long the active secrets stay in use while they are unreadable or their replacements are rejected: twice
   * secretRefreshMs to 30 days; 1 day by default.
   */
  readonly secretMaxAgeMs?: number | undefined;
  /** Maximum late acknowledgements waiting to be stored: 1 to 100,000; 1000 by default. */
  readonly lateCapacity?: number | undefined;
  /** Exact unqualified version of `@platformatic/kafka` that you have tested yourself. Startup logs a warning. */
  readonly acceptedClientVersion?: string | undefined;
}

import { IsObject } from 'class-validator';
import { OperationsSettings } from './operations.settings.js';
import { ScheduleSettings } from './schedule.settings.js';
import { Checked, Group, Groups, Optional, OptionalGroup } from './setting.decorators.js';
import { SETTINGS } from './settings.table.js';

/*
 * The settings as classes, with camel-case properties and the rules and defaults of the table. Other keys are rejected.
 */

export class TlsSettings {
  /** A PEM file with the certificate and its chain. */
  @Checked('server.tls.cert-file')
  readonly certFile!: string;

  /** A PEM file with the private key. */
  @Checked('server.tls.key-file')
  readonly keyFile!: string;
}

export class ServerSettings {
  @Checked('server.host')
  readonly host: string = SETTINGS['server.host'].default;

  /** 0 picks a free port. */
  @Checked('server.port')
  readonly port: number = SETTINGS['server.port'].default;

  /** Maximum open client connections. Further ones are closed without a response. Default 10,000. */
  @Checked('server.max-connections')
  readonly maxConnections: number = SETTINGS['server.max-connections'].default;

  /** If set, the publish port and the admin port serve HTTPS only. */
  @OptionalGroup(() => TlsSettings)
  readonly tls?: TlsSettings | undefined;
}

export class PostgresSettings {
  /** `postgres://user:password@host:5432/database` */
  @Checked('mmmq.broker.postgres.url')
  readonly url!: string;

  /** The schema that the engine creates and owns. Default `mmmq_broker`. */
  @Checked('mmmq.broker.postgres.schema')
  readonly schema: string = SETTINGS['mmmq.broker.postgres.schema'].default;

  /** Maximum connections of one node. Default 10, at least 3. */
  @Checked('mmmq.broker.postgres.max-connections')
  readonly maxConnections: number = SETTINGS['mmmq.broker.postgres.max-connections'].default;

  /** Timeout of a database call in milliseconds, plus one second per MiB that it transfers. Default 5000. */
  @Checked('mmmq.broker.postgres.timeout-ms')
  readonly timeoutMs: number = SETTINGS['mmmq.broker.postgres.timeout-ms'].default;

  /** Milliseconds after which other nodes take over the work of a node that has died. Default 10000. */
  @Checked('mmmq.broker.postgres.lease-ms')
  readonly leaseMs: number = SETTINGS['mmmq.broker.postgres.lease-ms'].default;

  /** Milliseconds between two checks for what other nodes have stored. Default 50. */
  @Checked('mmmq.broker.postgres.poll-interval-ms')
  readonly pollIntervalMs: number = SETTINGS['mmmq.broker.postgres.poll-interval-ms'].default;
}

export class StorageSettings {
  /** The data directory. A relative path is resolved against the working directory. Default `./data`. */
  @Checked('mmmq.broker.storage.root-dir')
  readonly rootDir: string = SETTINGS['mmmq.broker.storage.root-dir'].default;

  /** Bytes reserved for dead letters and checkpoints on a full disk. Default 4 MiB; 0 disables the reserve. */
  @Checked('mmmq.broker.storage.reserve-bytes')
  readonly reserveBytes: number = SETTINGS['mmmq.broker.storage.reserve-bytes'].default;
}

export class SegmentSettings {
  /** A segment of at least this size is closed before the next append. Default 64 MiB. */
  @Checked('mmmq.broker.segment.max-bytes')
  readonly maxBytes: number = SETTINGS['mmmq.broker.segment.max-bytes'].default;
}

export class MessageSettings {
  /** Maximum request body of a publish in bytes, inclusive. Default 1 MiB, at most 8 MiB. */
  @Checked('mmmq.broker.message.max-bytes')
  readonly maxBytes: number = SETTINGS['mmmq.broker.message.max-bytes'].default;
}

export class BatchSettings {
  /** Maximum messages in a batch. Default 10,000. */
  @Checked('mmmq.broker.batch.max-messages')
  readonly maxMessages: number = SETTINGS['mmmq.broker.batch.max-messages'].default;

  /** Maximum request body of a batch in bytes, inclusive. Default 16 MiB, at most 256 MiB. */
  @Checked('mmmq.broker.batch.max-bytes')
  readonly maxBytes: number = SETTINGS['mmmq.broker.batch.max-bytes'].default;
}

export class PendingSettings {
  /** Maximum bytes of publishes in flight across the broker. Default 64 MiB, at least the message and batch limits. */
  @Checked('mmmq.broker.pending.max-bytes')
  readonly maxBytes: number = SETTINGS['mmmq.broker.pending.max-bytes'].default;
}

export class TopicsSettings {
  /**
   * Maximum number of topics. A publish that would create another is rejected with 507. Dead-letter topics count toward
   * the limit but are always created. Default 100,000.
   */
  @Checked('mmmq.broker.topics.max-count')
  readonly maxCount: number = SETTINGS['mmmq.broker.topics.max-count'].default;

  /** Maximum ids cached for all topics. Others are reloaded from the log. Default 12,000,000, at least 1,000,000. */
  @Checked('mmmq.broker.topics.max-ids')
  readonly maxIds: number = SETTINGS['mmmq.broker.topics.max-ids'].default;
}

export class DelaySettings {
  /** The longest delay in milliseconds. A longer one is rejected with 400. Default 366 days. */
  @Checked('mmmq.broker.delay.max-ms')
  readonly maxMs: number = SETTINGS['mmmq.broker.delay.max-ms'].default;

  /** Maximum number of pending delayed messages. A further one is rejected with 507. Default 5,000,000. */
  @Checked('mmmq.broker.delay.max-pending')
  readonly maxPending: number = SETTINGS['mmmq.broker.delay.max-pending'].default;

  /** Bytes of released and cancelled messages from which the delay log is compacted. Default 16 MiB. */
  @Checked('mmmq.broker.delay.compact-bytes')
  readonly compactBytes: number = SETTINGS['mmmq.broker.delay.compact-bytes'].default;
}

/** Needs at least one of `maxAgeMs`, `maxBytes` and `delivered: true`. Each is enough to delete a segment. */
export class RetentionPolicy {
  /** Topic patterns, at least one. */
  @Checked('mmmq.broker.retention.policies[].patterns')
  readonly patterns!: readonly string[];

  /** The age in milliseconds after which a segment is deleted. */
  @Optional()
  @Checked('mmmq.broker.retention.policies[].max-age-ms')
  readonly maxAgeMs?: number | undefined;

  /** The size of each topic above which its oldest segments are deleted. */
  @Optional()
  @Checked('mmmq.broker.retention.policies[].max-bytes')
  readonly maxBytes?: number | undefined;

  /** Whether a segment is deleted once every dispatcher has delivered it. Default false. */
  @Checked('mmmq.broker.retention.policies[].delivered')
  readonly delivered: boolean = SETTINGS['mmmq.broker.retention.policies[].delivered'].default;

  /** Whether the limits also delete messages that are not yet delivered. Default `keep`. */
  @Checked('mmmq.broker.retention.policies[].undelivered')
  readonly undelivered: 'keep' | 'delete' = SETTINGS['mmmq.broker.retention.policies[].undelivered'].default;
}

export class RetentionSettings {
  /** The time between two sweeps in milliseconds. Default 60000. */
  @Checked('mmmq.broker.retention.check-interval-ms')
  readonly checkIntervalMs: number = SETTINGS['mmmq.broker.retention.check-interval-ms'].default;

  /** A segment whose ids still serve deduplication is kept until it is this old. Default one hour. */
  @Checked('mmmq.broker.retention.id-grace-ms')
  readonly idGraceMs: number = SETTINGS['mmmq.broker.retention.id-grace-ms'].default;

  /** The first policy that matches a topic applies. A topic without a policy keeps everything. */
  @Groups(() => RetentionPolicy)
  readonly policies: readonly RetentionPolicy[] = [];
}

export class BrokerSettings {
  /** Where messages are stored. Several nodes can share `postgres` or `kafka`. Default `file`. */
  @Checked('mmmq.broker.engine')
  readonly engine: 'file' | 'postgres' | 'kafka' = SETTINGS['mmmq.broker.engine'].default;

  /** Required by the `postgres` engine, and invalid with any other. */
  @OptionalGroup(() => PostgresSettings)
  readonly postgres?: PostgresSettings | undefined;

  @Group(() => StorageSettings)
  readonly storage: StorageSettings = new StorageSettings();

  @Group(() => SegmentSettings)
  readonly segment: SegmentSettings = new SegmentSettings();

  @Group(() => MessageSettings)
  readonly message: MessageSettings = new MessageSettings();

  @Group(() => BatchSettings)
  readonly batch: BatchSettings = new BatchSettings();

  @Group(() => PendingSettings)
  readonly pending: PendingSettings = new PendingSettings();

  @Group(() => TopicsSettings)
  readonly topics: TopicsSettings = new TopicsSettings();

  @Group(() => DelaySettings)
  readonly delay: DelaySettings = new DelaySettings();

  @Group(() => RetentionSettings)
  readonly retention: RetentionSettings = new RetentionSettings();
}

export class BackoffSettings {
  /** Delay before the first resend in milliseconds, doubled for each further one. Default 1000. */
  @Checked('mmmq.dispatchers[].backoff.initial-ms')
  readonly initialMs: number = SETTINGS['mmmq.dispatchers[].backoff.initial-ms'].default;

  /** Maximum delay in milliseconds. Default 60000, at least `initialMs`. */
  @Checked('mmmq.dispatchers[].backoff.max-ms')
  readonly maxMs: number = SETTINGS['mmmq.dispatchers[].backoff.max-ms'].default;
}

/** Limits of one batch delivery. */
export interface DispatcherBatch {
  /** Maximum messages, from 1 to 1000. */
  readonly maxMessages: number;
  /** Maximum request body in bytes. A larger message is sent as a batch of one. Default 1 MiB, at most 16 MiB. */
  readonly maxBytes: number;
}

export class DispatcherBatchSettings implements DispatcherBatch {
  @Checked('mmmq.dispatchers[].batch.max-messages')
  readonly maxMessages!: number;

  @Checked('mmmq.dispatchers[].batch.max-bytes')
  readonly maxBytes: number = SETTINGS['mmmq.dispatchers[].batch.max-bytes'].default;
}

/** A limit on the messages that a dispatcher sends: at most `burst + t × perSecond` in any t seconds. */
export interface DispatcherRate {
  readonly perSecond: number;
  /** Default 1. With batches it must be at least their `maxMessages`. */
  readonly burst: number;
}

export class DispatcherRateSettings implements DispatcherRate {
  @Checked('mmmq.dispatchers[].rate.per-second')
  readonly perSecond!: number;

  @Checked('mmmq.dispatchers[].rate.burst')
  readonly burst: number = SETTINGS['mmmq.dispatchers[].rate.burst'].default;
}

export class FilterSettings {
  @Checked('mmmq.dispatchers[].filter.headers')
  readonly headers!: Readonly<Record<string, readonly string[]>>;
}

export class DispatcherSettings {
  /** In topic syntax, at most 100 characters, not starting with `dlq.`, and unique ignoring case. */
  @Checked('mmmq.dispatchers[].name')
  readonly name!: string;

  /** The consumer's URL, with an optional path: `http://localhost:8081`. Undefined if `url` or `target` is set. */
  @Optional()
  @Checked('mmmq.dispatchers[].host')
  readonly host?: string | undefined;

  /** The exact URL of every request, instead of a `host`. */
  @Optional()
  @Checked('mmmq.dispatchers[].url')
  readonly url?: string | undefined;

  /** `kafka:<destination>`. Undefined if `host` is set. */
  @Optional()
  @Checked('mmmq.dispatchers[].target')
  readonly target?: string | undefined;

  /** Topic patterns, at least one: `order.**`. */
  @Checked('mmmq.dispatchers[].patterns')
  readonly patterns!: readonly string[];

  /** Where a new dispatcher starts in existing topics: `first` (the default), `end` or an RFC 3339 time. */
  @Checked('mmmq.dispatchers[].start')
  readonly start: string = SETTINGS['mmmq.dispatchers[].start'].default;

  /** What is delivered in order: each topic (the default), the messages of each key in a topic, or nothing. */
  @Optional()
  @Checked('mmmq.dispatchers[].order')
  readonly order?: 'topic' | 'key' | 'none' | undefined;

  /** Maximum attempts in flight over all topics. Default 128 in topic order, otherwise 16. */
  @Optional()
  @Checked('mmmq.dispatchers[].concurrency')
  readonly concurrency?: number | undefined;

  /** Maximum unfinished keys per topic. When so many are stuck, the topic stalls. Default 1024. */
  @Optional()
  @Checked('mmmq.dispatchers[].window')
  readonly window?: number | undefined;

  /** If omitted, there is no rate limit. */
  @OptionalGroup(() => DispatcherRateSettings)
  readonly rate?: DispatcherRate | undefined;

  /** Time to live in milliseconds, unless a message has a shorter one. Default: none. */
  @Optional()
  @Checked('mmmq.dispatchers[].ttl-ms')
  readonly ttlMs?: number | undefined;

  /** What becomes of a message whose time to live has ended. Default `dead-letter`. */
  @Optional()
  @Checked('mmmq.dispatchers[].expired')
  readonly expired?: 'dead-letter' | 'drop' | undefined;

  /** Timeout of one attempt in milliseconds, from connect to the last byte of the response. Default 30000. */
  @Checked('mmmq.dispatchers[].timeout-ms')
  readonly timeoutMs: number = SETTINGS['mmmq.dispatchers[].timeout-ms'].default;

  /** Maximum resends after a NACK. Default 3. */
  @Checked('mmmq.dispatchers[].max-resends')
  readonly maxResends: number = SETTINGS['mmmq.dispatchers[].max-resends'].default;

  /** Attempts of any outcome before a dead letter. Default: no limit. */
  @Optional()
  @Checked('mmmq.dispatchers[].max-attempts')
  readonly maxAttempts?: number | undefined;

  /** With `status`, any 2xx response without a NACK is an ACK. Default `verdict`. */
  @Optional()
  @Checked('mmmq.dispatchers[].answer')
  readonly answer?: 'verdict' | 'status' | undefined;

  /** A request has the stored message, only its content, or a CloudEvent in one of two modes. Default `message`. */
  @Optional()
  @Checked('mmmq.dispatchers[].body')
  readonly body?: 'message' | 'content' | 'cloudevents-binary' | 'cloudevents-structured' | undefined;

  /** Sent with every request. A value is text, or names a secret of the broker. */
  @Optional()
  @Checked('mmmq.dispatchers[].headers')
  readonly headers?: Readonly<Record<string, string | { readonly secret: string }>> | undefined;

  /** The names of the secrets that sign every request, as in Standard Webhooks. */
  @Optional()
  @Checked('mmmq.dispatchers[].signing-secrets')
  readonly signingSecrets?: readonly string[] | undefined;

  /** The name of a secret with the PEM certificates to trust, instead of the default authorities. */
  @Optional()
  @Checked('mmmq.dispatchers[].ca-secret')
  readonly caSecret?: string | undefined;

  /** Whether to connect through the proxy in `HTTPS_PROXY`. Default false. */
  @Optional()
  @Checked('mmmq.dispatchers[].proxy')
  readonly proxy?: boolean | undefined;

  /** Only messages that have one of the listed values in each listed header are sent. */
  @OptionalGroup(() => FilterSettings)
  readonly filter?: { readonly headers: Readonly<Record<string, readonly string[]>> } | undefined;

  @Group(() => BackoffSettings)
  readonly backoff: BackoffSettings = new BackoffSettings();

  /** If omitted, messages are delivered one at a time. */
  @OptionalGroup(() => DispatcherBatchSettings)
  readonly batch?: DispatcherBatch | undefined;
}

export class LogSettings {
  @Checked('mmmq.log.format')
  readonly format: 'text' | 'json' = SETTINGS['mmmq.log.format'].default;
}

export class MmmqSettings extends OperationsSettings {
  @Group(() => LogSettings)
  readonly log: LogSettings = new LogSettings();

  @Group(() => BrokerSettings)
  readonly broker: BrokerSettings = new BrokerSettings();

  /** `env:` and `file:` references, by name. */
  @Optional()
  @Checked('mmmq.secrets')
  readonly secrets?: Readonly<Record<string, string>> | undefined;

  @Groups(() => ScheduleSettings)
  readonly schedules: readonly ScheduleSettings[] = [];

  @Groups(() => DispatcherSettings)
  readonly dispatchers: readonly DispatcherSettings[] = [];

  /** `KafkaOptions` for the targets. Validated by `mmmq/kafka`, which is loaded only if a dispatcher has a target. */
  @Optional()
  @IsObject({ message: 'must be a group of settings' })
  readonly kafka?: object | undefined;
}

/** The shape of the settings file. */
export class SettingsDocument {
  @Group(() => ServerSettings)
  readonly server: ServerSettings = new ServerSettings();

  @Group(() => MmmqSettings)
  readonly mmmq: MmmqSettings = new MmmqSettings();
}

/** The validated settings, with defaults applied. */
export interface Settings {
  readonly server: ServerSettings;
  readonly broker: BrokerSettings;
  readonly dispatchers: readonly DispatcherSettings[];
  readonly operations: OperationsSettings;
  readonly log: LogSettings;
  /** `KafkaOptions`, not yet validated. */
  readonly kafka: object | undefined;
}

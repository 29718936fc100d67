import { Checked, Group, OptionalChecked, OptionalGroup } from './setting.decorators.js';
import { SETTINGS } from './settings.table.js';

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
  /** Messages per second, from 0.001 to 1,000,000. */
  readonly perSecond: number;
  /**
   * Messages that may be sent without a wait after an idle period. With batches it must be at least their
   * `maxMessages`. Default 1.
   */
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

/** The jobs that a dispatcher with the target `queue:<name>` adds. */
export class JobSettings {
  /** Name of the jobs of a queue target. Default: the topic. */
  @OptionalChecked('mmmq.dispatchers[].job.name')
  readonly name?: string | undefined;

  /** BullMQ's prefix of the queue. Default `bull`. */
  @Checked('mmmq.dispatchers[].job.prefix')
  readonly prefix: string = SETTINGS['mmmq.dispatchers[].job.prefix'].default;

  /** A job's data: the message's content, or the stored message with its id, key and headers. Default `content`. */
  @Checked('mmmq.dispatchers[].job.data')
  readonly data: 'content' | 'message' = SETTINGS['mmmq.dispatchers[].job.data'].default;

  /** Attempts before a job fails. Default 5. */
  @Checked('mmmq.dispatchers[].job.attempts')
  readonly attempts: number = SETTINGS['mmmq.dispatchers[].job.attempts'].default;

  /** Delay before a job's second attempt in milliseconds. Default 1000. */
  @Checked('mmmq.dispatchers[].job.backoff-ms')
  readonly backoffMs: number = SETTINGS['mmmq.dispatchers[].job.backoff-ms'].default;

  /** Whether each further delay doubles. Default `exponential`. */
  @Checked('mmmq.dispatchers[].job.backoff-type')
  readonly backoffType: 'exponential' | 'fixed' = SETTINGS['mmmq.dispatchers[].job.backoff-type'].default;

  /** Completed jobs that the queue keeps. Default 1000. */
  @Checked('mmmq.dispatchers[].job.keep-completed')
  readonly keepCompleted: number = SETTINGS['mmmq.dispatchers[].job.keep-completed'].default;

  /** Failed jobs that the queue keeps. Default: all. */
  @OptionalChecked('mmmq.dispatchers[].job.keep-failed')
  readonly keepFailed?: number | undefined;

  /** Priority of the jobs; 0 goes first, then 1 and so on. Default 0. */
  @Checked('mmmq.dispatchers[].job.priority')
  readonly priority: number = SETTINGS['mmmq.dispatchers[].job.priority'].default;

  /** What becomes a job's group; a message without a key gets none. Default `none`. */
  @Checked('mmmq.dispatchers[].job.group')
  readonly group: 'none' | 'key' | 'topic' = SETTINGS['mmmq.dispatchers[].job.group'].default;
}

export class DispatcherSettings {
  /**
   * Names the dispatcher and its checkpoints. In topic syntax, at most 100 characters, not starting with `dlq.`, and
   * unique ignoring case.
   */
  @Checked('mmmq.dispatchers[].name')
  readonly name!: string;

  /** The consumer's URL, with an optional path: `http://localhost:8081`. It receives `POST /messages`. */
  @OptionalChecked('mmmq.dispatchers[].host')
  readonly host?: string | undefined;

  /** The exact URL of every request, instead of a `host`. */
  @OptionalChecked('mmmq.dispatchers[].url')
  readonly url?: string | undefined;

  /** `kafka:<destination>` or `queue:<name>`, instead of a `host`. */
  @OptionalChecked('mmmq.dispatchers[].target')
  readonly target?: string | undefined;

  /** Topic patterns, at least one: `order.**`. */
  @Checked('mmmq.dispatchers[].patterns')
  readonly patterns!: readonly string[];

  /** Where a new dispatcher starts in existing topics: `first`, `end` or an RFC 3339 time. Default `first`. */
  @Checked('mmmq.dispatchers[].start')
  readonly start: string = SETTINGS['mmmq.dispatchers[].start'].default;

  /** What is delivered in order: each topic, the messages of each key in a topic, or nothing. Default `topic`. */
  @OptionalChecked('mmmq.dispatchers[].order')
  readonly order?: 'topic' | 'key' | 'none' | undefined;

  /** Maximum attempts in flight over all topics. Default 128 in topic order, otherwise 16. */
  @OptionalChecked('mmmq.dispatchers[].concurrency')
  readonly concurrency?: number | undefined;

  /**
   * Maximum keys in progress per topic, unless the order is `topic`. A key that waits for a retry frees its place.
   * Default 1024.
   */
  @OptionalChecked('mmmq.dispatchers[].window')
  readonly window?: number | undefined;

  /**
   * How long a written checkpoint may wait for its sync, in topic order: 0 to 10,000 ms. A power failure or a database
   * crash repeats the messages of that time. Default 100 for the listeners of `MmmqModule`, otherwise 0.
   */
  @OptionalChecked('mmmq.dispatchers[].checkpoint-sync-ms')
  readonly checkpointSyncMs?: number | undefined;

  /** If omitted, there is no rate limit. */
  @OptionalGroup(DispatcherRateSettings)
  readonly rate?: DispatcherRate | undefined;

  /** Time to live in milliseconds, unless a message has a shorter one. Default: none. */
  @OptionalChecked('mmmq.dispatchers[].ttl-ms')
  readonly ttlMs?: number | undefined;

  /** What becomes of a message whose time to live has ended. Default `dead-letter`. */
  @OptionalChecked('mmmq.dispatchers[].expired')
  readonly expired?: 'dead-letter' | 'drop' | undefined;

  /** Timeout of one attempt in milliseconds, from connect to the last byte of the response. Default 30000. */
  @Checked('mmmq.dispatchers[].timeout-ms')
  readonly timeoutMs: number = SETTINGS['mmmq.dispatchers[].timeout-ms'].default;

  /** Maximum resends after a NACK. Default 3. */
  @Checked('mmmq.dispatchers[].max-resends')
  readonly maxResends: number = SETTINGS['mmmq.dispatchers[].max-resends'].default;

  /** Attempts of any outcome before a dead letter. Default: no limit. */
  @OptionalChecked('mmmq.dispatchers[].max-attempts')
  readonly maxAttempts?: number | undefined;

  /** Consecutive attempts during which the consumer's process ends, before a dead letter. Default 5. */
  @OptionalChecked('mmmq.dispatchers[].max-crashes')
  readonly maxCrashes?: number | undefined;

  /** With `status`, any 2xx response without a NACK is an ACK. Default `verdict`. */
  @OptionalChecked('mmmq.dispatchers[].answer')
  readonly answer?: 'verdict' | 'status' | undefined;

  /** A request has the stored message, only its content, or a CloudEvent in one of two modes. Default `message`. */
  @OptionalChecked('mmmq.dispatchers[].body')
  readonly body?: 'message' | 'content' | 'cloudevents-binary' | 'cloudevents-structured' | undefined;

  /** Sent with every request. A value is text, or names a secret of the broker. */
  @OptionalChecked('mmmq.dispatchers[].headers')
  readonly headers?: Readonly<Record<string, string | { readonly secret: string }>> | undefined;

  /** The names of the secrets that sign every request, as in Standard Webhooks. */
  @OptionalChecked('mmmq.dispatchers[].signing-secrets')
  readonly signingSecrets?: readonly string[] | undefined;

  /**
   * With `digest`, the `webhook-id` of a signed request also depends on the stored bytes, so it differs between brokers
   * and after a restore. Default `digest` with `body: 'content'`, and otherwise `position`.
   */
  @OptionalChecked('mmmq.dispatchers[].webhook-id')
  readonly webhookId?: 'position' | 'digest' | undefined;

  /** The name of a secret with the PEM certificates to trust, instead of Node's built-in CAs. */
  @OptionalChecked('mmmq.dispatchers[].ca-secret')
  readonly caSecret?: string | undefined;

  /** Whether to connect through the proxy in `HTTPS_PROXY`. Default false. */
  @OptionalChecked('mmmq.dispatchers[].proxy')
  readonly proxy?: boolean | undefined;

  /**
   * With `{ headers: { region: ['eu'] } }`, only messages that have one of the listed values in each listed header are
   * sent.
   */
  @OptionalGroup(FilterSettings)
  readonly filter?: { readonly headers: Readonly<Record<string, readonly string[]>> } | undefined;

  @Group(BackoffSettings)
  readonly backoff: BackoffSettings = new BackoffSettings();

  /** If omitted, messages are delivered one at a time. */
  @OptionalGroup(DispatcherBatchSettings)
  readonly batch?: DispatcherBatch | undefined;

  /** Only with the target `queue:<name>`. */
  @OptionalGroup(JobSettings)
  readonly job?: JobSettings | undefined;
}

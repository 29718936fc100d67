import { KAFKA_PRODUCER_LIMITS } from '../producer/index.js';
import { COMPRESSIONS, isCompressionAvailable, type Compression } from '../protocol/index.js';
import type { DestinationSettings } from './destination.settings.js';
import { rules, type KafkaProducerOptions } from './kafka.options.js';

/** Effective settings. None is left to a library default. */
export interface ProducerSettings {
  readonly compression: Compression;
  readonly maxBlockMs: number;
  readonly deliveryTimeoutMs: number;
  readonly requestTimeoutMs: number;
  /** How long the leader waits for followers. Below requestTimeoutMs, so that its response arrives in time. */
  readonly replicaTimeoutMs: number;
  readonly lingerMs: number;
  readonly batchMaxBytes: number;
  readonly maxRequestBytes: number;
  readonly bufferMaxBytes: number;
  readonly maxInFlightRequests: number;
  readonly retryBackoff: { readonly initialMs: number; readonly maxMs: number };
}

/** Publish settings outside the producer. */
export interface PublishSettings {
  readonly admissionTimeoutMs: number;
  readonly maximumAdmitted: number;
  /** The relay compares this with its lease. */
  readonly attemptBudgetMs: number;
  /** Part of attemptBudgetMs reserved for late timers and returning the outcome. */
  readonly settleReserveMs: number;
  readonly drainTimeoutMs: number;
}

const KIB = 1024;
const MIB = KIB * KIB;

const PRODUCER_RULES = {
  maxBlockMs: { min: 1, max: 60_000, byDefault: 5000 },
  deliveryTimeoutMs: { min: 100, max: 600_000, byDefault: 42_000 },
  requestTimeoutMs: { min: 50, max: 300_000, byDefault: 32_000 },
  lingerMs: { min: 0, max: 10_000, byDefault: 0 },
  batchMaxBytes: { min: KIB, max: 64 * MIB, byDefault: 128 * KIB },
  maxRequestBytes: { min: 16 * KIB, max: 100 * MIB, byDefault: 4 * MIB },
  bufferMaxBytes: { min: MIB, max: 2048 * MIB, byDefault: 32 * MIB },
  maxInFlightRequests: { min: 1, max: 5, byDefault: 5 },
} as const;

const PUBLISH_RULES = {
  admissionTimeoutMs: { min: 0, max: 60_000, byDefault: 1000 },
  maximumAdmitted: { min: 1, max: 10_000, byDefault: 256 },
  drainTimeoutMs: { min: 0, max: 600_000, byDefault: 10_000 },
} as const;

const RETRY_BACKOFF = { initialMs: 100, maxMs: 2000 };
const SETTLE_RESERVE_MS = 2000;
const MAX_ATTEMPT_BUDGET_MS = 15 * 60_000;
/** Fixed settings and the ranges of the configurable ones. Qualification covers exactly these. */
export const FIXED_PRODUCER_SETTINGS = {
  acks: 'all',
  idempotence: true,
  compression: COMPRESSIONS,
  inFlightPerPartition: 1,
  retryBackoff: RETRY_BACKOFF,
  ...KAFKA_PRODUCER_LIMITS,
  bounds: { ...PRODUCER_RULES, ...PUBLISH_RULES },
} as const;

/** Allowance for the request fields around a batch. */
const REQUEST_HEADROOM_BYTES = 4 * KIB;

/** @throws {InvalidValueError} if an option is invalid */
export function producerSettings(options: KafkaProducerOptions): {
  readonly producer: ProducerSettings;
  readonly publish: PublishSettings;
} {
  rules.object('producer', options, [
    ...Object.keys(PRODUCER_RULES),
    ...Object.keys(PUBLISH_RULES),
    'attemptBudgetMs',
    'compression',
  ]);
  const numbers = rules.integers('producer', options, PRODUCER_RULES);
  const { requestTimeoutMs, deliveryTimeoutMs, lingerMs, maxRequestBytes, bufferMaxBytes } = numbers;
  if (deliveryTimeoutMs < requestTimeoutMs + lingerMs)
    throw rules.invalid(
      'producer.deliveryTimeoutMs',
      deliveryTimeoutMs,
      `must be at least requestTimeoutMs + lingerMs (${requestTimeoutMs + lingerMs})`,
    );
  if (bufferMaxBytes < maxRequestBytes)
    throw rules.invalid(
      'producer.bufferMaxBytes',
      bufferMaxBytes,
      `must be at least maxRequestBytes (${maxRequestBytes})`,
    );
  return {
    producer: {
      ...numbers,
      compression: compressionOf(options),
      replicaTimeoutMs: requestTimeoutMs - Math.min(1000, Math.ceil(requestTimeoutMs / 10)),
      retryBackoff: RETRY_BACKOFF,
    },
    publish: publishSettings(options, numbers.maxBlockMs + deliveryTimeoutMs),
  };
}

/** @throws {InvalidValueError} if the largest batch does not fit in a request */
export function checkRequestBytes(
  { maxRequestBytes }: ProducerSettings,
  destinations: readonly DestinationSettings[],
): void {
  const leastBytes = Math.max(...destinations.map(({ batchMaxBytes }) => batchMaxBytes)) + REQUEST_HEADROOM_BYTES;
  if (maxRequestBytes < leastBytes)
    throw rules.invalid(
      'producer.maxRequestBytes',
      maxRequestBytes,
      `must be at least ${leastBytes}: the largest batch plus ${REQUEST_HEADROOM_BYTES} bytes of overhead`,
    );
}

function compressionOf({ compression = 'none' }: KafkaProducerOptions): Compression {
  if (!COMPRESSIONS.includes(compression))
    throw rules.invalid('producer.compression', compression, `must be one of ${COMPRESSIONS.join(', ')}`);
  if (!isCompressionAvailable(compression))
    throw rules.invalid('producer.compression', compression, 'needs Node.js 22.15 or later; use lz4 or upgrade');
  return compression;
}

function publishSettings(options: KafkaProducerOptions, producingMs: number): PublishSettings {
  const numbers = rules.integers('producer', options, PUBLISH_RULES);
  const neededMs = numbers.admissionTimeoutMs + producingMs + SETTLE_RESERVE_MS;
  const attemptBudgetMs = rules.integer('producer.attemptBudgetMs', options.attemptBudgetMs, {
    min: 1,
    max: MAX_ATTEMPT_BUDGET_MS,
    byDefault: neededMs,
  });
  if (attemptBudgetMs < neededMs)
    throw rules.invalid(
      'producer.attemptBudgetMs',
      attemptBudgetMs,
      `must be at least admissionTimeoutMs + maxBlockMs + deliveryTimeoutMs + ${SETTLE_RESERVE_MS} (${neededMs})`,
    );
  return { ...numbers, attemptBudgetMs, settleReserveMs: SETTLE_RESERVE_MS };
}

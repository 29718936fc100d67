import type { Reader } from '@platformatic/kafka';
import { KafkaRequestError, KafkaRequestFailure } from './kafka-request.error.js';

/*
 * ApiVersions, version 0, which every broker understands:
 *
 *   request:  empty
 *   response: errorCode int16 | count int32 | apis: key int16, minVersion int16, maxVersion int16
 */

export const API_VERSIONS_KEY = 18;

export interface VersionRange {
  readonly min: number;
  readonly max: number;
}

/** The request versions that a broker supports, by API key. */
export type BrokerApis = ReadonlyMap<number, VersionRange>;

/** The request versions to use with one broker, where there is a choice. */
export interface RequestVersions {
  readonly produce: number;
  readonly initProducerId: number;
}

interface Api extends VersionRange {
  readonly name: string;
  readonly key: number;
}

/** The versions that this package can send. Those of one request have the same layout. */
const PRODUCE: Api = { name: 'Produce', key: 0, min: 9, max: 11 };
const METADATA: Api = { name: 'Metadata', key: 3, min: 12, max: 12 };
const INIT_PRODUCER_ID: Api = { name: 'InitProducerId', key: 22, min: 4, max: 5 };
const DESCRIBE_CONFIGS: Api = { name: 'DescribeConfigs', key: 32, min: 4, max: 4 };

/** A broker does not report its release. Kafka 3.3 added this version of DescribeAcls, which is never sent. */
const KAFKA_3_3 = { key: 29, version: 3 };

/** @throws {Error} if the broker returned an error code */
export function readBrokerApis(reader: Reader): BrokerApis {
  const errorCode = reader.readInt16();
  if (errorCode !== 0) throw new Error(`ApiVersions returned error ${errorCode}`);
  const apis = new Map<number, VersionRange>();
  for (let left = reader.readInt32(); left > 0; left -= 1)
    apis.set(reader.readInt16(), { min: reader.readInt16(), max: reader.readInt16() });
  return apis;
}

/**
 * Chooses the highest version of each request that both sides support.
 * @throws {KafkaRequestError} UNSUPPORTED_BROKER if there is none, or the broker is older than Kafka 3.3
 */
export function negotiate(apis: BrokerApis): RequestVersions {
  // A managed service may hide the ACL requests. It is then judged by the requests that are sent.
  if ((apis.get(KAFKA_3_3.key)?.max ?? Infinity) < KAFKA_3_3.version) throw unsupported('a broker older than 3.3');
  highestCommon(apis, METADATA);
  highestCommon(apis, DESCRIBE_CONFIGS);
  return { produce: highestCommon(apis, PRODUCE), initProducerId: highestCommon(apis, INIT_PRODUCER_ID) };
}

/** @throws {KafkaRequestError} UNSUPPORTED_BROKER if the broker does not accept this version of the request */
export function requireVersion(apis: BrokerApis, name: string, key: number, version: number): void {
  highestCommon(apis, { name, key, min: version, max: version });
}

function highestCommon(apis: BrokerApis, own: Api): number {
  const offered = apis.get(own.key);
  if (offered === undefined) throw unsupported(`a broker without ${own.name} requests`);
  const version = Math.min(own.max, offered.max);
  if (version >= Math.max(own.min, offered.min)) return version;
  throw unsupported(`a broker with ${own.name} ${rangeOf(offered)}, where mmmq needs ${rangeOf(own)}`);
}

function rangeOf({ min, max }: VersionRange): string {
  return min === max ? `v${min}` : `v${min} to v${max}`;
}

function unsupported(observed: string): KafkaRequestError {
  return new KafkaRequestError(observed, KafkaRequestFailure.UNSUPPORTED_BROKER, false);
}

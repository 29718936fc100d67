import { dirname, join } from 'node:path';
import type * as kafka from '@platformatic/kafka';
import { installedRequire } from '../../foundation/common/packaging/index.js';
import { ErrorCode, MmmqError } from '../../foundation/core/index.js';

/** The low-level exports of the protocol library. Its producer is not used. */
export type KafkaClient = Pick<
  typeof kafka,
  | 'Connection'
  | 'Writer'
  | 'metadataV12'
  | 'describeConfigsV4'
  | 'initProducerIdV4'
  | 'initProducerIdV5'
  | 'saslOAuthBearer'
  | 'compressionsAlgorithms'
>;

/** @throws {MmmqError} PACKAGE_MISSING if `@platformatic/kafka` is not installed */
export async function loadKafkaClient(): Promise<KafkaClient> {
  try {
    return { ...(await import('@platformatic/kafka')), ...loadCodecs() };
  } catch (error) {
    throw missing(error);
  }
}

/** Older versions export the codecs only from the main module. Newer ones warn if they are taken from there. */
function loadCodecs(): Partial<KafkaClient> {
  try {
    // A bundler must not follow this, because it fails or warns if the installed version lacks the module.
    return installedRequire()('@platformatic/kafka/apis') as Partial<KafkaClient>;
  } catch {
    return {};
  }
}

/**
 * Version of the library that {@link loadKafkaClient} loads. The library does not export it.
 * @throws {MmmqError} PACKAGE_MISSING
 */
export function installedClientVersion(): string {
  const load = installedRequire();
  try {
    // package.json is not exported, so locate it relative to the entry point, dist/index.js.
    const { version } = load(join(dirname(load.resolve('@platformatic/kafka')), '../package.json')) as {
      readonly version: string;
    };
    return version;
  } catch (error) {
    throw missing(error);
  }
}

function missing(cause: unknown): MmmqError {
  return new MmmqError(
    ErrorCode.PACKAGE_MISSING,
    'Kafka support requires @platformatic/kafka, which is not installed: ' +
      'run "npm install --save-exact @platformatic/kafka@2.20.0"; ' +
      'see docs/guides/kafka.md#supported-client-versions for other qualified versions',
    { cause },
  );
}

import { join } from 'node:path';
import { PACKAGE_DIST } from '../../harness/package-dist.js';

type Partitioner = typeof import('../../../dist/kafka/producer/partitioner.js');
type Codec = typeof import('../../../dist/kafka/protocol/index.js');
type Request = typeof import('../../../dist/kafka/protocol/produce-request.js');

/** The baselines share only request encoding with the publisher, and import it from the built package. */
const DIST = join(PACKAGE_DIST, 'kafka');

export const { partitionOf } = (await import(join(DIST, 'producer/partitioner.js'))) as Partitioner;
export const { encodeBatch, encodeRecord } = (await import(join(DIST, 'protocol/index.js'))) as Codec;
export const { PRODUCE_API_KEY, readProduceAnswer, writeProduceRequest } = (await import(
  join(DIST, 'protocol/produce-request.js')
)) as Request;

/** The version that the publisher negotiates with the Kafka of the benchmarks. */
export const PRODUCE_API_VERSION = 11;

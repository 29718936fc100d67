import type { Reader, Writer } from '@platformatic/kafka';
import type { KafkaClient } from './kafka-client.loader.js';
import type { ProduceAnswer, ProduceRequest } from './kafka-protocol.port.js';

/*
 * Produce, versions 9 to 11, with one batch:
 *
 *   request:  transactionalId null | acks int16, -1 for all | timeoutMs int32 |
 *             topics: name, partitions: index int32, batch
 *   response: topics: name, partitions: index int32, errorCode int16, baseOffset int64, logAppendTimeMs int64,
 *             logStartOffset int64, recordErrors: batchIndex int32, message; errorMessage | throttleTimeMs int32
 *
 * The library's writer re-encodes the records on every call, but a retry must send the same bytes. Its reader throws
 * on an error code and loses the throttle time.
 */

export const PRODUCE_API_KEY = 0;

const ALL_IN_SYNC = -1;

/**
 * Upper bound on request bytes besides the batch and topic name: lengths, header and a client id of up to 200 bytes.
 */
export const REQUEST_OVERHEAD_BYTES = 256;

export function writeProduceRequest(
  { Writer }: Pick<KafkaClient, 'Writer'>,
  { topic, partition, batch, replicaTimeoutMs }: ProduceRequest,
): Writer {
  return Writer.create()
    .appendString(null)
    .appendInt16(ALL_IN_SYNC)
    .appendInt32(replicaTimeoutMs)
    .appendArray([topic], (topics, name) => {
      topics.appendString(name).appendArray([partition], (partitions, index) => {
        partitions.appendInt32(index).appendBytes(batch);
      });
    })
    .appendTaggedFields();
}

/** @throws {Error} unless the response covers exactly one partition */
export function readProduceAnswer(reader: Reader): ProduceAnswer {
  const topics = arrayOf(reader, () => {
    const topic = reader.readString();
    return arrayOf(reader, () => {
      const partition = reader.readInt32();
      const errorCode = reader.readInt16();
      const baseOffset = reader.readInt64();
      // logAppendTimeMs and logStartOffset.
      reader.readInt64();
      reader.readInt64();
      const recordErrors = arrayOf(reader, () => {
        reader.readInt32();
        return reader.readNullableString();
      });
      const errorMessage = reader.readNullableString() ?? recordErrors.find((message) => message !== null) ?? undefined;
      return { topic, partition, errorCode, errorMessage, baseOffset };
    });
  });
  const throttleTimeMs = reader.readInt32();
  const [response, ...others] = topics.flat();
  if (response === undefined || others.length > 0)
    throw new Error('the produce response does not cover exactly one partition');
  return { ...response, throttleTimeMs };
}

/**
 * Reads an array and skips the tagged fields after each element, where a former leader names its successor. Version
 * 1.35 of the library does not skip them correctly.
 */
function arrayOf<T>(reader: Reader, readElement: () => T): T[] {
  return reader.readArray(
    () => {
      const element = readElement();
      for (let left = reader.readUnsignedVarInt(); left > 0; left -= 1) {
        reader.readUnsignedVarInt();
        reader.skip(reader.readUnsignedVarInt());
      }
      return element;
    },
    true,
    false,
  );
}

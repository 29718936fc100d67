import { spanOf } from '../common/json/index.js';
import { fingerprintOf } from './id-fingerprint.js';
import { Message } from './message.js';
import { readStored } from './stored-message.reader.js';

const TIMESTAMP_FIELD = ',"timestamp":';

/** The message to append when a delay has ended. @param bytes what {@link Message.held} gave */
export function heldMessageOf(topic: string, id: string, bytes: Buffer): Message {
  const content = readStored(bytes)?.content ?? bytes;
  const start = content.byteOffset - bytes.byteOffset;
  return new Message({
    topic,
    id,
    idFingerprint: fingerprintOf(Buffer.from(id)),
    bytes,
    content: { start, end: start + content.length },
    object: spanOf(bytes),
  });
}

/** Whether a topic's entry is the held message with a timestamp. */
export function isStoredCopyOf(held: Buffer, stored: Buffer): boolean {
  const end = held.length - 1;
  return (
    stored.toString('latin1', end, end + TIMESTAMP_FIELD.length) === TIMESTAMP_FIELD &&
    held.compare(stored, 0, end, 0, end) === 0
  );
}

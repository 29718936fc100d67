import { existsSync } from 'node:fs';
import { mkdir, open, readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { crc32c } from '@node-rs/crc32';
import type { DispatcherSettings } from './broker.js';
import { messageOf } from './messages.js';

const SEGMENT_MAX_BYTES = 64 * 1024 * 1024;
const ENTRY_HEADER_BYTES = 8;
const CRC_BYTES = 4;
const POSITION_BYTES = 8;
const CHECKPOINTS = 'checkpoints';
const TOPICS_AT_A_TIME = 64;

/**
 * Writes a topic directly in the broker's format, so that ten million messages take seconds. All messages are
 * identical. The files are synced, so that no writeback disturbs a later measurement.
 * @param messageBytes the size as sent by the producer, without the broker's timestamp
 */
export async function storeMessages(
  dataDir: string,
  topic: string,
  count: number,
  messageBytes: number,
): Promise<void> {
  const topicDir = join(dataDir, topic);
  await mkdir(join(topicDir, CHECKPOINTS), { recursive: true });
  const entry = storedEntry(topic, messageBytes);
  const countPerSegment = Math.ceil(SEGMENT_MAX_BYTES / entry.length);
  const segmentCount = Math.min(countPerSegment, count);
  const entries = Buffer.alloc(segmentCount * entry.length, entry);
  const positions = positionsOf(segmentCount, entry.length);
  for (let first = 0; first < count; first += countPerSegment) {
    const inThis = Math.min(countPerSegment, count - first);
    const name = join(topicDir, String(first).padStart(19, '0'));
    await writeSynced(`${name}.mmm`, entries.subarray(0, inThis * entry.length));
    await writeSynced(`${name}.idx`, positions.subarray(0, inThis * POSITION_BYTES));
  }
}

/**
 * Stores topics with one message each. Dispatchers are assigned round-robin.
 * @param nextOffset their checkpoint: 1 if they have delivered the message, 0 if not
 */
export async function storeTopics(
  dataDir: string,
  topicNames: readonly string[],
  dispatchers: readonly DispatcherSettings[] = [],
  nextOffset = 1,
): Promise<void> {
  const store = async (topic: string, index: number): Promise<void> => {
    await storeMessages(dataDir, topic, 1, 256);
    const dispatcher = dispatchers[index % dispatchers.length];
    if (dispatcher !== undefined) await storeCheckpoint(dataDir, topic, dispatcher.name, nextOffset);
  };
  const remaining = topicNames.entries();
  const storeRemaining = async (): Promise<void> => {
    for (const [index, topic] of remaining) await store(topic, index);
  };
  await Promise.all(Array.from({ length: TOPICS_AT_A_TIME }, storeRemaining));
}

/** Returns the dispatcher's next offset, according to its checkpoint. */
export async function committedOffset(dataDir: string, topic: string, dispatcher: string): Promise<number> {
  const path = checkpointPath(dataDir, topic, dispatcher);
  // A dispatcher that has committed nothing may have no checkpoint.
  return existsSync(path) ? Number((await readFile(path)).readBigInt64BE()) : 0;
}

/** Writes a dispatcher's checkpoint for a stored topic. */
export async function storeCheckpoint(
  dataDir: string,
  topic: string,
  dispatcher: string,
  nextOffset: number,
): Promise<void> {
  const checkpoint = Buffer.alloc(POSITION_BYTES);
  checkpoint.writeBigInt64BE(BigInt(nextOffset));
  await writeSynced(checkpointPath(dataDir, topic, dispatcher), checkpoint);
}

function checkpointPath(dataDir: string, topic: string, dispatcher: string): string {
  return join(dataDir, topic, CHECKPOINTS, `${dispatcher}.checkpoint`);
}

/** Returns a message as the broker stores it: length, checksum and the payload with a timestamp. */
export function storedEntry(topic: string, messageBytes: number): Buffer {
  const payload = Buffer.from(`${messageOf(topic, messageBytes).slice(0, -1)},"timestamp":1767225600000}`);
  const header = Buffer.alloc(ENTRY_HEADER_BYTES);
  header.writeInt32BE(CRC_BYTES + payload.length, 0);
  header.writeUInt32BE(crc32c(payload), CRC_BYTES);
  return Buffer.concat([header, payload]);
}

/**
 * Returns the int64 positions of equally sized entries. A segment is far smaller than 4 GiB, so the high words are
 * zero.
 */
function positionsOf(count: number, entryBytes: number): Buffer {
  const positions = Buffer.alloc(count * POSITION_BYTES);
  for (let index = 0; index < count; index += 1)
    positions.writeUInt32BE(index * entryBytes, index * POSITION_BYTES + 4);
  return positions;
}

async function writeSynced(path: string, bytes: Buffer): Promise<void> {
  const file = await open(path, 'wx');
  try {
    await file.writeFile(bytes);
    await file.datasync();
  } finally {
    await file.close();
  }
}

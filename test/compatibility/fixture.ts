import { readFileSync } from 'node:fs';
import { cp } from 'node:fs/promises';
import { join } from 'node:path';
import type { INestApplication } from '@nestjs/common';
import { TopicQueueService } from '../../src/index.js';

/** The stored messages of each topic, in offset order. */
export type Topics = Record<string, string[]>;

/** Each released commit, and the folder of its fixtures. */
export const RELEASES = [
  { commit: '5ef043d', folder: '.' },
  { commit: 'e32ff646', folder: 'e32ff646' },
];

export const fixturePath = (name: string): string => join(import.meta.dirname, 'fixtures', name);

export const readFixture = <T>(name: string): T => JSON.parse(readFileSync(fixturePath(name), 'utf8')) as T;

/** Copies a fixture directory, because opening it changes its files. @returns the destination */
export async function copyFixture(name: string, destination: string): Promise<string> {
  await cp(fixturePath(name), destination, { recursive: true });
  return destination;
}

/** Reads every message of a broker. Invalid UTF-8 throws, so equal strings mean equal bytes. */
export async function storedMessages(broker: INestApplication): Promise<Topics> {
  const decoder = new TextDecoder('utf-8', { fatal: true, ignoreBOM: true });
  const topics: Topics = {};
  for (const queue of broker.get(TopicQueueService).topicQueues()) {
    const messages: string[] = [];
    for (let offset = 0; offset < queue.count; offset += 1) {
      const [entry] = await queue.read(offset, { maxCount: 1, maxBytes: 1_000_000 });
      if (entry?.payload === undefined) throw new Error(`cannot read offset ${offset} of ${queue.topic}`);
      messages.push(decoder.decode(entry.payload));
    }
    topics[queue.topic] = messages;
  }
  return topics;
}

/** Removes the timestamp that the broker adds on arrival, which differs between runs. */
export function withoutTimestamps(topics: Topics): Topics {
  const strip = (message: string) => message.replace(/,"timestamp":\d+\}$/, '}');
  return Object.fromEntries(Object.entries(topics).map(([topic, messages]) => [topic, messages.map(strip)]));
}

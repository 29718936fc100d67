import { readFileSync } from 'node:fs';
import { cp, readdir, readFile, rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { gunzipSync } from 'node:zlib';
import type { INestApplication } from '@nestjs/common';
import { TopicQueueService } from '../../src/index.js';

/** The stored messages of each topic, in offset order. */
export type Topics = Record<string, string[]>;

/** Each released commit, and the folder of its fixtures. */
export const RELEASES = [
  { commit: '5ef043d', folder: '.' },
  { commit: 'e32ff646', folder: 'e32ff646' },
  { commit: '980e7da0', folder: '980e7da0' },
  { commit: '86050e8a', folder: '86050e8a' },
  { commit: 'c11eca9b', folder: 'c11eca9b' },
  { commit: '0ac95589', folder: '0ac95589' },
  { commit: 'f633f18a', folder: 'f633f18a' },
  { commit: '9de22889', folder: '9de22889' },
];

/** The releases that have engines and an admin API. Their folders have their names. */
export const ENGINE_RELEASES = RELEASES.slice(1).map(({ commit }) => commit);

/** The releases with fixtures of a broker on PostgreSQL. 86050e8a stores there what 980e7da0 does. */
export const POSTGRES_RELEASES = ENGINE_RELEASES.filter((commit) => commit !== '86050e8a');

/** The same for Kafka, where no later release stores anything new. */
export const KAFKA_RELEASES = ['e32ff646', '980e7da0'];

/** The releases that keep jobs in an index, or as rows on PostgreSQL. */
export const JOB_ROW_RELEASES = ENGINE_RELEASES.slice(ENGINE_RELEASES.indexOf('86050e8a'));

/** The releases whose processes share the topics of a directory, and release a topic's lock early on PostgreSQL. */
export const SHARING_RELEASES = ENGINE_RELEASES.slice(ENGINE_RELEASES.indexOf('c11eca9b'));

/** As a maximum age, it keeps the fixtures from expiring as the calendar advances. */
export const CENTURY_MS = 100 * 365 * 86_400_000;

export const fixturePath = (name: string): string => join(import.meta.dirname, 'fixtures', name);

export const readFixture = <T>(name: string): T => JSON.parse(readFileSync(fixturePath(name), 'utf8')) as T;

/**
 * Copies a fixture directory, because opening it changes its files, and unpacks the compressed ones.
 * @returns the destination
 */
export async function copyFixture(name: string, destination: string): Promise<string> {
  await cp(fixturePath(name), destination, { recursive: true });
  for (const file of await readdir(destination, { recursive: true })) {
    if (!file.endsWith('.gz')) continue;
    const path = join(destination, file);
    await writeFile(path.slice(0, -'.gz'.length), gunzipSync(await readFile(path)));
    await rm(path);
  }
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

export type Json = Record<string, unknown>;

/** A JSON client that throws for an error status. @param url returns the URL of the broker that is running */
export function callsTo(url: () => string) {
  return async (method: string, path: string, body?: object | string, headers: object = {}): Promise<Json> => {
    const response = await fetch(`${url()}/${path}`, {
      method,
      headers: { 'content-type': 'application/json', ...headers },
      body: typeof body === 'object' ? JSON.stringify(body) : body,
    });
    const text = await response.text();
    if (!response.ok) throw new Error(`${method} ${path} responded with ${response.status}: ${text}`);
    return JSON.parse(text || '{}') as Json;
  };
}

export const succeeds = async (request: Promise<unknown>): Promise<boolean> =>
  (await Promise.allSettled([request]))[0].status === 'fulfilled';

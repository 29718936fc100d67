import { AsyncLocalStorage } from 'node:async_hooks';
import { expect, it } from '@jest/globals';
import type { FetchResult } from '../../../kafka/fetch/index.js';
import { type EncodedRecord, isRetriable } from '../../../kafka/protocol/index.js';
import type { ClusterClient } from '../cluster/cluster-client.js';
import type { KafkaPartition } from '../cluster/kafka-partition.js';
import { ControlLog } from './control-log.js';

const client = { call: (attempt: () => unknown) => attempt() } as ClusterClient;

it('fails with a retriable error, without a loop, if a leader does not show a known offset', async () => {
  let fetches = 0;
  const fetch = async (offset: number): Promise<FetchResult> => {
    if ((fetches += 1) > 100) throw new Error('the log fetches in a loop');
    return { records: [], nextOffset: offset, logStartOffset: 0, endOffset: offset };
  };
  const log = new ControlLog(client, { topic: 'c', offsetOf: async () => 1, fetch } as unknown as KafkaPartition);
  const failure = await log.refresh().catch((error: unknown) => error);
  expect({ fetches, isRetriable: isRetriable(failure) }).toEqual({ fetches: 1, isRetriable: true });
});

// On a real cluster the follower usually reads a change first, and hides the caller's own read. These logs have none.
it('calls its listeners outside the asynchronous context of a put or a refresh', async () => {
  const stored: { offset: number; value: Buffer }[] = [];
  const partition = {
    offsetOf: async () => stored.length,
    async write([{ content }]: EncodedRecord[]) {
      const offset = stored.length;
      stored.push({ offset, value: content.subarray(content.indexOf('{"'), content.lastIndexOf('}') + 1) });
      return offset;
    },
    fetch: async (offset: number) => ({ records: stored.slice(offset), nextOffset: stored.length }),
  } as unknown as KafkaPartition;
  const [writer, reader] = [new ControlLog(client, partition), new ControlLog(client, partition)];
  const request = new AsyncLocalStorage<string>();
  const contexts: unknown[] = [];
  for (const log of [writer, reader]) log.changes.add(() => contexts.push(request.getStore()));
  await request.run('put', () => writer.put({ key: 'schedule/tick', value: 1 }));
  await request.run('refresh', () => reader.refresh());
  request.disable();
  expect(contexts).toStrictEqual([undefined, undefined]);
});

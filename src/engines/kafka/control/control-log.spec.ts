import { expect, it } from '@jest/globals';
import type { FetchResult } from '../../../kafka/fetch/index.js';
import { isRetriable } from '../../../kafka/protocol/index.js';
import type { ClusterClient } from '../cluster/cluster-client.js';
import type { KafkaPartition } from '../cluster/kafka-partition.js';
import { ControlLog } from './control-log.js';

it('fails with a retriable error, without a loop, if a leader does not show a known offset', async () => {
  let fetches = 0;
  const fetch = async (offset: number): Promise<FetchResult> => {
    if ((fetches += 1) > 100) throw new Error('the log fetches in a loop');
    return { records: [], nextOffset: offset, logStartOffset: 0, endOffset: offset };
  };
  const client = { call: (attempt: () => unknown) => attempt() } as ClusterClient;
  const log = new ControlLog(client, { topic: 'c', offsetOf: async () => 1, fetch } as unknown as KafkaPartition);
  const failure = await log.refresh().catch((error: unknown) => error);
  expect({ fetches, isRetriable: isRetriable(failure) }).toEqual({ fetches: 1, isRetriable: true });
});

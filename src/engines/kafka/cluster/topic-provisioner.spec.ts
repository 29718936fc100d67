import { expect, it } from '@jest/globals';
import type { ClusterClient } from './cluster-client.js';
import { TopicProvisioner } from './topic-provisioner.js';

/** Provides a topic that an operator has created. */
function provide(replicas: readonly number[], minInSyncReplicas: number): Promise<unknown> {
  const found = { errorCode: 0, topicId: 'id', partitions: [{ replicas }] };
  const config = { cleanupPolicy: 'delete', retentionMs: -1, retentionBytes: -1, minInSyncReplicas };
  const client = {
    call: (attempt: () => unknown) => attempt(),
    transport: {
      metadata: async () => ({ topics: new Map([['t', found]]) }),
      topicConfig: async () => ({ ...config, isUncleanLeaderElectionEnabled: false }),
    },
    reader: { leaders: { leaderOf: async () => found }, offsetOf: async () => 0 },
  };
  return new TopicProvisioner(client as unknown as ClusterClient).provide('t');
}

it('rejects an existing topic with three replicas that one replica can acknowledge', async () => {
  await expect(provide([1, 2, 3], 1)).rejects.toThrow('it needs min.insync.replicas=2');
  await expect(provide([1, 2, 3], 2)).resolves.toMatchObject({ topic: 't' });
  await expect(provide([1], 1)).resolves.toMatchObject({ topic: 't' });
});

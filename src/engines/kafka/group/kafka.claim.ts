import { assertCheckpoint, fencedError, type Checkpoint, type Claim } from '../../../core/index.js';
import { GroupFencedError } from '../../../kafka/group/index.js';
import type { ClusterClient } from '../cluster/cluster-client.js';
import type { CheckedLog, CheckpointStore } from './checkpoint-store.js';
import type { Grant } from './work-group.js';

export function claimOf(
  client: ClusterClient,
  checkpoints: CheckpointStore,
  dispatcher: string,
  log: CheckedLog,
  { generation, revoked, isHeld, release }: Grant,
): Claim {
  const assertHeld = (): void => {
    if (!isHeld()) throw fencedError(dispatcher, log.topic);
  };
  const commit = async (checkpoint: Checkpoint): Promise<void> => {
    assertCheckpoint(checkpoint);
    await client.call(async () => {
      assertHeld();
      await checkpoints.commit(generation, dispatcher, log, checkpoint).catch((error: unknown) => {
        throw error instanceof GroupFencedError ? fencedError(dispatcher, log.topic) : error;
      });
    });
  };
  const load = async (): Promise<Checkpoint> => {
    assertHeld();
    const checkpoint = await checkpoints.load(dispatcher, log);
    if (checkpoint.nextOffset > log.nextOffset) await log.refresh();
    const { nextOffset } = log;
    if (checkpoint.nextOffset <= nextOffset) return checkpoint;
    // Kafka has lost the end of the topic. New messages get those offsets, and must not be skipped.
    client.logger.error(
      `dispatcher ${dispatcher}, topic ${log.topic}: the checkpoint ${checkpoint.nextOffset} is past the end; ` +
        `continuing at offset ${nextOffset}`,
    );
    await commit({ nextOffset });
    return { nextOffset };
  };
  return { log, revoked, isHeld, release, load, commit };
}

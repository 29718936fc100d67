import type { QueueLog, QueueLogger } from '../broker/queues/index.js';
import { NodeFileSystem, OpenFiles } from '../common/file-system/index.js';
import { conflictError, QUEUES_LOG } from '../core/index.js';
import { CheckpointStore, FileEngine, OffsetIndexStore, SegmentStore } from '../engines/file/index.js';

/** Locks and recovers a data directory, and opens its log of job queues. */
export async function openDirectoryLog(rootDir: string, lockWaitMs: number, logger: QueueLogger): Promise<QueueLog> {
  const files = new OpenFiles(new NodeFileSystem());
  const engine = new FileEngine(
    {
      fileSystem: files.fileSystem,
      files,
      segments: new SegmentStore(files),
      offsetIndexes: new OffsetIndexStore(files),
      checkpoints: new CheckpointStore(files.fileSystem, files),
      logger: { ...logger, log: () => undefined },
    },
    { rootDir, segmentMaxBytes: 64 * 1024 * 1024, reserveBytes: 4 * 1024 * 1024, lockWaitMs },
  );
  await engine.open();
  const log = await engine.create(QUEUES_LOG).catch(async (error: unknown) => {
    await engine.close();
    throw error;
  });
  return {
    get firstOffset() {
      return log.firstOffset;
    },
    get nextOffset() {
      return log.nextOffset;
    },
    get usage() {
      return log.usage;
    },
    appendAt: async (offset, payloads, options) =>
      offset === log.nextOffset
        ? log.append(payloads, undefined, options)
        : { offsets: [], failure: conflictError(QUEUES_LOG) },
    read: (offset, limits) => log.read(offset, limits),
    trim: (offset) => log.trim(offset),
    freeBytes: () => engine.freeBytes(),
    close: () => engine.close(),
  };
}

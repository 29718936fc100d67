import type { LoggerService } from '@nestjs/common';
import { type FileSystem, OpenFiles } from '../../common/file-system/index.js';
import { type Engine, GROUP_COMMIT_MAX_BYTES } from '../../core/index.js';
import { CheckpointStore } from './checkpoint/index.js';
import { FileEngine } from './file-engine.js';
import { OffsetIndexStore, SegmentStore } from './segment/index.js';

/** Locks and recovers a data directory as a broker does, for a tool that reads it and appends nothing. */
export async function openFileEngine(fileSystem: FileSystem, rootDir: string, logger: LoggerService): Promise<Engine> {
  const files = new OpenFiles(fileSystem);
  const stores = {
    segments: new SegmentStore(files),
    offsetIndexes: new OffsetIndexStore(files),
    checkpoints: new CheckpointStore(files.fileSystem, files),
  };
  const engine = new FileEngine(
    { fileSystem: files.fileSystem, files, ...stores, logger },
    { rootDir, segmentMaxBytes: GROUP_COMMIT_MAX_BYTES, reserveBytes: 0 },
  );
  await engine.open();
  return engine;
}

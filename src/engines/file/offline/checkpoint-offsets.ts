import type { DataDirectory } from './data-directory.js';
import type { CheckpointFile } from './topic-files.js';

export interface CheckpointOffset extends CheckpointFile {
  /** The next offset to read, or undefined if the file holds no valid offset. */
  readonly offset: number | undefined;
}

export async function readCheckpoints(
  { checkpoints }: DataDirectory,
  files: readonly CheckpointFile[],
): Promise<readonly CheckpointOffset[]> {
  const read: CheckpointOffset[] = [];
  for (const file of files) read.push({ ...file, offset: await checkpoints.read(file.path) });
  return read;
}

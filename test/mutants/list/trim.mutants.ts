import type { Mutant } from '../mutant.js';

const CHAIN = 'src/engines/file/segment/segment-chain.ts';
const LOG = 'src/engines/file/file-topic-log.ts';
const REPAIR = 'src/engines/file/recovery/topic.repair.ts';
const MARKER = 'src/engines/file/segment/marker.ts';
const seenIn = 'trimming';

/** A trim rolls between appends, makes the marker durable, and only then removes files. */
export const TRIM_MUTANTS: readonly Mutant[] = [
  {
    name: 'a trim removes files before the marker is durable',
    seenIn,
    edits: [
      {
        file: CHAIN,
        find: '      await fileSystem.syncDirectory(options.topicDir);\n    } finally {',
        replace: '    } finally {',
      },
    ],
  },
  {
    name: 'startup finishes a trim before the marker is durable',
    seenIn,
    edits: [{ file: REPAIR, find: 'await this.fileSystem.syncDirectory(repair.path);', replace: '' }],
  },
  {
    name: 'a trim removes the old marker before it creates the new one',
    seenIn,
    edits: [
      {
        file: MARKER,
        find: 'return await fileSystem.rename(pathIn(topicDir, markerFileName(from)), marker);',
        replace: 'await fileSystem.remove(pathIn(topicDir, markerFileName(from)));',
      },
    ],
  },
  {
    name: 'a trim rolls the last segment during an append',
    seenIn,
    edits: [
      { file: LOG, find: '    await appending;\n', replace: '' },
      { file: LOG, find: 'if (this.rolling !== undefined) await this.rolling;', replace: '' },
    ],
  },
  {
    name: 'a trim does not sync the checkpoints first',
    seenIn: 'syncing checkpoints later',
    edits: [{ file: LOG, find: 'await this.checkpoints.syncAll();', replace: '' }],
  },
  {
    name: 'a trim rolls before it frees space',
    seenIn: 'trimming a full disk',
    edits: [{ file: LOG, find: 'const bytes = await this.removeSegments(end);', replace: 'const bytes = 0;' }],
  },
];

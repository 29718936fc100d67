import type { Mutant } from '../mutant.js';

const STORE = 'src/engines/file/checkpoint/checkpoint.store.ts';
const LOG = 'src/engines/file/checkpoint/topic-checkpoints.ts';
const WRITE = 'checkpoints.write(this.checkpointPath(dispatcher), nextOffset)';
const WRITE_BYTES = 'await writeFully(file, bytes, position);';
const WRITE_BYTES_AND_SYNC = `${WRITE_BYTES}
        await file.sync();`;
const OVERWRITE = `() =>
      this.use(path, async (file) => {
        ${WRITE_BYTES_AND_SYNC}
      })`;
const seenIn = 'dispatching';

/** A checkpoint never falls behind a completed commit and never passes a message that has no verdict. */
export const CHECKPOINT_MUTANTS: readonly Mutant[] = [
  {
    name: 'a commit is not synced',
    seenIn,
    edits: [{ file: STORE, find: WRITE_BYTES_AND_SYNC, replace: WRITE_BYTES }],
  },
  {
    name: 'a commit returns before its sync completes',
    seenIn,
    edits: [
      { file: STORE, find: WRITE_BYTES_AND_SYNC, replace: `${WRITE_BYTES} void file.sync().catch(() => undefined);` },
    ],
  },
  {
    name: 'a failed commit is ignored',
    seenIn,
    edits: [{ file: STORE, find: '      this.reopen(path);\n      throw error;', replace: '      this.reopen(path);' }],
  },
  {
    name: 'a commit empties the file first',
    seenIn,
    edits: [{ file: STORE, find: WRITE_BYTES, replace: `await file.truncate(0); ${WRITE_BYTES}` }],
  },
  {
    name: 'a commit removes and recreates the file',
    seenIn,
    edits: [
      {
        file: STORE,
        find: OVERWRITE,
        replace: `async () => {
        this.reopen(path);
        await this.fileSystem.remove(path);
        await (await this.fileSystem.open(path, OpenMode.NEW)).close();
        await ${OVERWRITE.slice('() =>'.length).trim()};
      }`,
      },
    ],
  },
  {
    name: 'a commit stores an offset one too high',
    seenIn,
    edits: [{ file: LOG, find: WRITE, replace: WRITE.replace('nextOffset', 'nextOffset + 1') }],
  },
  {
    name: 'a commit stores an offset one too low',
    seenIn,
    edits: [{ file: LOG, find: WRITE, replace: WRITE.replace('nextOffset', 'Math.max(0, nextOffset - 1)') }],
  },
  {
    name: 'a new checkpoint does not sync its directory',
    seenIn,
    edits: [{ file: STORE, find: 'await this.fileSystem.syncDirectory(directory);', replace: '' }],
  },
  {
    name: 'a new checkpoint creates its directory without syncing the topic directory',
    seenIn,
    edits: [
      {
        file: 'src/engines/file/file-engine.ts',
        find: 'await fileSystem.makeDirectory(join(dir, CHECKPOINTS_DIRECTORY));',
        replace: '',
      },
      { file: STORE, find: 'await this.fileSystem.syncDirectory(topicDir);', replace: '' },
    ],
  },
  {
    name: 'a new checkpoint syncs no directory',
    seenIn,
    edits: [
      { file: STORE, find: 'await this.fileSystem.syncDirectory(directory);', replace: '' },
      { file: STORE, find: 'await this.fileSystem.syncDirectory(topicDir);', replace: '' },
    ],
  },
  {
    name: 'an invalid checkpoint is treated as the end of the topic',
    seenIn,
    edits: [
      {
        file: LOG,
        find: 'await checkpoints.reset(path, firstOffset);\n    return (known.offset = firstOffset);',
        replace: `const { nextOffset } = this.log as unknown as Checkpoint;
    await checkpoints.write(path, nextOffset);
    return nextOffset;`,
      },
    ],
  },
  {
    name: 'an invalid checkpoint stops the dispatcher',
    seenIn,
    edits: [
      { file: LOG, find: 'await checkpoints.reset(path, firstOffset);', replace: "throw new Error('no offset');" },
    ],
  },
  {
    name: 'a dispatcher skips the first message of a new topic',
    seenIn,
    edits: [
      {
        file: STORE,
        find: 'return length === CHECKPOINT_BYTES && offset >= 0n ? Number(offset) : undefined;',
        replace: 'return length === CHECKPOINT_BYTES && offset > 0n ? Number(offset) : length === 0 ? undefined : 1;',
      },
    ],
  },
  {
    name: 'a failed commit is retried with the same file handle',
    edits: [{ file: STORE, find: '      this.reopen(path);\n', replace: '' }],
    insteadOfSweep: {
      spec: 'src/engines/file/checkpoint/checkpoint.store.spec.ts',
      because: 'the simulated disk loses bytes in a failed sync regardless of the file handle',
    },
  },
  {
    name: 'an invalid checkpoint is reset to 0 before its truncation is synced',
    edits: [
      { file: STORE, find: 'await file.truncate(0);\n        await file.sync();', replace: 'await file.truncate(0);' },
    ],
    insteadOfSweep: {
      spec: 'src/engines/file/checkpoint/checkpoint.store.spec.ts',
      because: 'npm run crash detects it, but the bounded sweep rarely does',
    },
  },
];

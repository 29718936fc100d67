import type { Mutant } from '../mutant.js';

const insteadOfSweep = {
  spec: 'src/engines/file/disk-reserve.spec.ts',
  because: 'the use of the last free disk space does not affect durability',
};

/** The disk space reserved for dead letters and checkpoints. */
export const RESERVE_MUTANTS: readonly Mutant[] = [
  {
    name: 'messages stored before the disk filled up are stored again using the reserve',
    insteadOfSweep,
    edits: [
      {
        file: 'src/engines/file/file-topic-log.ts',
        find: 'payloads.slice(this.nextOffset - first)',
        replace: 'payloads',
      },
    ],
  },
  {
    name: 'producers use the space that the reserve released',
    insteadOfSweep,
    edits: [
      {
        file: 'src/engines/file/disk-reserve.ts',
        find: 'if (this.problem !== undefined) throw this.problem;',
        replace: '',
      },
    ],
  },
];

import type { Mutant } from '../mutant.js';

const CHAIN = 'src/engines/file/segment/segment-chain.ts';
const SYNC_TOPIC = 'await this.fileSystem.syncDirectory(topicDir);';
const RECREATE =
  '      await this.fileSystem.remove(path);\n      await (await this.fileSystem.open(path, OpenMode.NEW)).close();';
const seenIn = 'rotation';

/**
 * A segment is complete, synced and acknowledged before the next is created. Its file names are durable before its
 * first message.
 */
export const ROTATION_MUTANTS: readonly Mutant[] = [
  { name: 'a new segment does not sync the directory', edits: [{ file: CHAIN, find: SYNC_TOPIC, replace: '' }] },
  {
    name: 'the first segment of a topic does not sync the directory',
    edits: [{ file: CHAIN, find: SYNC_TOPIC, replace: `if (baseOffset > 0) ${SYNC_TOPIC}` }],
  },
  {
    name: 'only the first segment of a topic syncs the directory',
    seenIn,
    edits: [{ file: CHAIN, find: SYNC_TOPIC, replace: `if (baseOffset === 0) ${SYNC_TOPIC}` }],
  },
  {
    name: 'a failed directory sync is ignored for a new segment',
    seenIn,
    edits: [
      {
        file: CHAIN,
        find: SYNC_TOPIC,
        replace: `await this.fileSystem.syncDirectory(topicDir).catch(() => undefined);`,
      },
    ],
  },
  {
    name: 'the files of an interrupted rotation are reused instead of recreated',
    edits: [{ file: CHAIN, find: RECREATE, replace: '' }],
    insteadOfSweep: {
      spec: 'src/engines/file/file-topic-log.spec.ts',
      because: 'the simulated disk journals file names, so a failed directory sync loses none',
    },
  },
  {
    name: 'a recreated segment uses the file handles of the leftover one',
    seenIn,
    edits: [{ file: CHAIN, find: '    segment.reopen();\n', replace: '' }],
  },
  {
    name: 'a rotation fails on the files of an interrupted rotation',
    seenIn,
    edits: [{ file: CHAIN, find: "error.errno !== 'EEXIST'", replace: 'true' }],
  },
  {
    name: 'a segment is created while the previous one still has preallocated zeros',
    seenIn: 'files allocated ahead',
    edits: [{ file: CHAIN, find: 'await this.finish();', replace: '' }],
  },
  {
    name: 'a segment is created before the previous one is complete',
    seenIn,
    edits: [
      {
        file: CHAIN,
        find: 'async rotate(): Promise<Segment> {',
        replace: 'async rotate(baseOffset = this.count): Promise<Segment> {',
      },
      { file: CHAIN, find: '    const baseOffset = this.count;\n', replace: '' },
      {
        file: CHAIN,
        find:
          'await segment.append(payloads.slice(next, end), this.options.assertOwned, ' +
          'this.options.deferral?.allowed);',
        replace: `const appending = segment.append(payloads.slice(next, end), this.options.assertOwned);
      appending.catch(() => undefined);
      if (end < payloads.length) await this.rotate(segment.nextOffset + end - next);
      await appending;`,
      },
    ],
  },
  {
    name: 'a segment starts one offset too late',
    seenIn,
    edits: [
      {
        file: CHAIN,
        find: '    const baseOffset = this.count;\n',
        replace: '    const baseOffset = this.count + (this.count > 0 ? 1 : 0);\n',
      },
    ],
  },
];

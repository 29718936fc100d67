import type { Mutant } from '../mutant.js';

const RECOVERY = 'src/engines/file/directory-recovery.ts';
const INSPECTION = 'src/engines/file/recovery/segment.inspection.ts';
const TOPIC_INSPECTION = 'src/engines/file/recovery/topic.inspection.ts';
const REPAIR = 'src/engines/file/recovery/topic.repair.ts';
const SYNC = 'src/engines/file/recovery/topic.sync.ts';

const SYNC_SEGMENT = 'await this.segments.sync(pathIn(dir, segmentFileName(last.baseOffset)));';
const SYNC_INDEX = 'await offsetIndex.sync();';
const SYNC_CHECKPOINTS =
  'if (hasCheckpointsDirectory) await this.fileSystem.syncDirectory(pathIn(dir, CHECKPOINTS_DIRECTORY));';
const SYNC_TOPIC = 'await this.fileSystem.syncDirectory(dir);';
const FOUND = 'return { extent: { count, endPosition: last.end }, lastCommitStart };';
const TRUNCATE = '          await file.truncate(repair.size);\n';
const TRUNCATE_SYNC = '          await file.sync();\n';
const INDEX_HAS_SURPLUS = 'if (indexSize > indexEnd) {';
const SEGMENT_HAS_SURPLUS = 'if (surplus > 0) {';
const seenIn = 'rotation';

/** Startup inspects, repairs and syncs each topic before any message becomes visible. */
export const RECOVERY_MUTANTS: readonly Mutant[] = [
  { name: 'startup does not sync the last index', seenIn, edits: [{ file: SYNC, find: SYNC_INDEX, replace: '' }] },
  {
    name: 'startup does not sync the checkpoints directory',
    seenIn,
    edits: [{ file: SYNC, find: SYNC_CHECKPOINTS, replace: '' }],
  },
  {
    name: 'startup does not sync the topic directory',
    seenIn,
    edits: [{ file: SYNC, find: SYNC_TOPIC, replace: '' }],
  },
  {
    name: 'startup ignores a failed sync',
    seenIn,
    edits: [
      { file: SYNC, find: SYNC_SEGMENT, replace: SYNC_SEGMENT.replace(';', '.catch(() => undefined);') },
      { file: SYNC, find: SYNC_INDEX, replace: SYNC_INDEX.replace(';', '.catch(() => undefined);') },
    ],
  },
  {
    name: 'startup serves before its syncs complete',
    seenIn,
    edits: [
      {
        file: SYNC,
        find: SYNC_SEGMENT,
        replace: SYNC_SEGMENT.replace('await', 'void').replace(';', '.catch(() => undefined);'),
      },
      {
        file: SYNC,
        find: SYNC_INDEX,
        replace: SYNC_INDEX.replace('await', 'void').replace(';', '.catch(() => undefined);'),
      },
    ],
  },
  {
    name: 'a truncation is not synced before the next one',
    edits: [{ file: REPAIR, find: `${TRUNCATE}${TRUNCATE_SYNC}`, replace: TRUNCATE }],
    insteadOfSweep: {
      spec: 'src/engines/file/recovery/recovery.spec.ts',
      because:
        'the order matters only if an index record is torn before its last byte, which is rare in the bounded sweep',
    },
  },
  {
    name: 'no repair is applied',
    seenIn,
    edits: [{ file: RECOVERY, find: 'for (const step of findings.repairs)', replace: 'for (const step of [])' }],
  },
  {
    name: 'a failed repair is ignored',
    edits: [
      {
        file: RECOVERY,
        find: "if (step.kind !== 'create' || !(error instanceof FileError) || !error.isDiskFull) throw error;",
        replace: "if (step.kind !== 'create') continue;",
      },
    ],
    insteadOfSweep: {
      spec: 'src/engines/file/file-engine.spec.ts',
      because: 'appends overwrite or truncate the leftover bytes, unless another crash comes first',
    },
  },
  {
    name: 'startup truncates the segment before the index',
    edits: [
      {
        file: INSPECTION,
        find: 'return { extent, lastCommitStart, repairs };',
        replace: 'return { extent, lastCommitStart, repairs: repairs.toReversed() };',
      },
    ],
    insteadOfSweep: {
      spec: 'src/engines/file/recovery/recovery.spec.ts',
      because:
        'the order matters only if an index record is torn before its last byte, which is rare in the bounded sweep',
    },
  },
  {
    name: 'surplus bytes of a segment are not truncated',
    seenIn,
    edits: [{ file: INSPECTION, find: SEGMENT_HAS_SURPLUS, replace: 'if (surplus > GROUP_COMMIT_MAX_BYTES) {' }],
  },
  {
    name: 'a partial index record is not truncated',
    seenIn,
    edits: [{ file: INSPECTION, find: INDEX_HAS_SURPLUS, replace: 'if (indexSize > indexEnd + INDEX_RECORD_BYTES) {' }],
  },
  {
    name: 'a partial index record is treated as complete',
    edits: [
      {
        file: 'src/engines/file/segment/offset-index.reader.ts',
        find: 'Math.floor(fileSize / INDEX_RECORD_BYTES)',
        replace: 'Math.ceil(fileSize / INDEX_RECORD_BYTES)',
      },
    ],
    insteadOfSweep: {
      spec: 'src/engines/file/recovery/recovery.spec.ts',
      because: 'only a failed write followed by a crash before its rollback leaves one',
    },
  },
  {
    name: 'startup truncates one message too many',
    seenIn,
    edits: [
      {
        file: INSPECTION,
        find: FOUND,
        replace: FOUND.replace('{ count, endPosition: last.end }', '{ count: count - 1, endPosition: last.position }'),
      },
    ],
  },
  {
    name: 'startup truncates one message too many if the segment has surplus bytes',
    seenIn,
    edits: [
      {
        file: INSPECTION,
        find: FOUND,
        replace: `if (last.end < segmentSize)
      return { extent: { count: count - 1, endPosition: last.position }, lastCommitStart };
    ${FOUND}`,
      },
    ],
  },
  {
    name: 'startup truncates one byte too few',
    edits: [
      {
        file: INSPECTION,
        find: 'this.paths.segment, extent.endPosition, segmentSize',
        replace: 'this.paths.segment, extent.endPosition + 1, segmentSize',
      },
    ],
    insteadOfSweep: {
      spec: 'src/engines/file/recovery/recovery.spec.ts',
      because: 'the first byte of a message is zero, and zeros are allowed after the last message',
    },
  },
  {
    name: 'startup truncates one record too few',
    seenIn,
    edits: [
      {
        file: INSPECTION,
        find: 'indexEnd,\n          indexSize,',
        replace: 'Math.min(indexEnd + INDEX_RECORD_BYTES, indexSize), indexSize,',
      },
    ],
  },
  {
    name: 'trailing zeros in an index are treated as positions',
    seenIn,
    edits: [{ file: INSPECTION, find: 'await this.countWithoutZeroTail()', replace: 'this.records.count' }],
  },
  {
    name: 'holes in an index are not filled',
    seenIn: 'sixty-four producers, one topic',
    edits: [
      {
        file: INSPECTION,
        find: 'for (const { first, positions } of this.recoveredRuns()) {',
        replace: 'for (const { first, positions } of [] as ReturnType<SegmentInspection["recoveredRuns"]>) {',
      },
    ],
  },
  {
    name: 'holes in an index are not detected',
    seenIn: 'sixty-four producers, one topic',
    edits: [
      { file: INSPECTION, find: 'if (suspect === undefined) return count;', replace: 'if (count > 0) return count;' },
    ],
  },
  {
    name: 'holes in an index are filled with the preceding position',
    seenIn: 'sixty-four producers, one topic',
    edits: [
      {
        file: INSPECTION,
        find: 'recovered.push([start + index, next]);',
        replace: 'recovered.push([start + index, before ?? next]);',
      },
    ],
  },
  {
    name: 'holes in an index are filled one record too late',
    seenIn: 'sixty-four producers, one topic',
    edits: [
      {
        file: INSPECTION,
        find: '        first,\n        positions,\n',
        replace: '        first: first + 1,\n        positions,\n',
      },
    ],
  },
  {
    name: 'startup fails on zeros in place of the first message of a segment',
    edits: [
      {
        file: INSPECTION,
        find: 'if (count === 1 && segmentSize > 0 &&',
        replace: 'if (count === 1 && segmentSize < 0 &&',
      },
    ],
    insteadOfSweep: {
      spec: 'src/engines/file/recovery/recovery.spec.ts',
      because: 'the simulated disk never loses segment data that was synced before the index was written',
    },
  },
  {
    name: 'startup fails on unindexed entries',
    seenIn,
    edits: [{ file: INSPECTION, find: 'if (surplus > GROUP_COMMIT_MAX_BYTES) {', replace: 'if (surplus > 0) {' }],
  },
  {
    name: 'startup fails on an unpaired segment file',
    seenIn,
    edits: [{ file: TOPIC_INSPECTION, find: 'if (size > 0 || !mayBeNew)', replace: 'if (size >= 0)' }],
  },
  {
    name: 'an unpaired segment file is not repaired',
    seenIn,
    edits: [
      {
        file: REPAIR,
        find: 'await (await this.fileSystem.open(repair.path, OpenMode.EXISTING_OR_NEW)).close();',
        replace: '',
      },
    ],
  },
  {
    name: 'an empty last segment is inspected as an older segment',
    seenIn,
    edits: [{ file: TOPIC_INSPECTION, find: 'await (isLast ?', replace: 'await (isLast && index === 0 ?' }],
  },
  {
    name: 'a disk error is reported as corruption',
    seenIn,
    edits: [
      {
        file: 'src/engines/file/recovery/corrupt-log.error.ts',
        find: 'findings.every((finding) => finding.code === ErrorCode.CORRUPT) ? ErrorCode.CORRUPT : ErrorCode.IO',
        replace: 'ErrorCode.CORRUPT',
      },
    ],
  },
  {
    name: 'startup forgets a topic without messages',
    edits: [
      {
        file: RECOVERY,
        find: 'findings.segments.length === 0 && !findings.hasCheckpointsDirectory',
        replace: 'findings.segments.length === 0',
      },
    ],
    insteadOfSweep: {
      spec: 'src/engines/file/file-engine.spec.ts',
      because: 'a topic has no guarantees before its first message',
    },
  },
  {
    name: 'an intact unindexed message is treated as part of the damaged one before it',
    edits: [
      {
        file: INSPECTION,
        find: '(await hasLost())',
        replace: '(await this.entries.endOfIntact(position)) !== undefined',
      },
    ],
    insteadOfSweep: {
      spec: 'src/engines/file/recovery/recovery.spec.ts',
      because: 'no crash removes a position from the middle of an index',
    },
  },
  {
    name: 'lost positions are restored from first to last',
    edits: [
      {
        file: INSPECTION,
        find: 'return [...runs.filter((run) => !isPassed(run)), ...runs.filter(isPassed)];',
        replace: 'return [...runs.filter(isPassed), ...runs.filter((run) => !isPassed(run))];',
      },
    ],
    insteadOfSweep: {
      spec: 'test/crash/lost-positions.spec.ts',
      because: 'the simulated disk does not lose positions that became visible after a full disk',
    },
  },
  {
    name: 'messages before a checkpoint are truncated if their positions are lost',
    edits: [{ file: INSPECTION, find: 'firstMissing < passedCount', replace: 'firstMissing < 0' }],
    insteadOfSweep: {
      spec: 'src/engines/file/recovery/recovery.spec.ts',
      because: 'the simulated disk does not lose positions that became visible after a full disk',
    },
  },
  {
    name: 'a checkpoint past the end of the topic is not repaired',
    edits: [
      {
        file: TOPIC_INSPECTION,
        find: 'offset === undefined || offset <= end',
        replace: 'offset === undefined || offset >= 0',
      },
    ],
    insteadOfSweep: {
      spec: 'src/engines/file/recovery/recovery.spec.ts',
      because: 'no crash leaves one: a message is durable before it is sent',
    },
  },
];

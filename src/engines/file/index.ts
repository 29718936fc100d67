export { BrokerPriority } from './broker-priority.js';
export { CheckpointStore } from './checkpoint/index.js';
export { FileEngine, MAX_FILES_IN_USE } from './file-engine.js';
export type { FileTopicLog } from './file-topic-log.js';
export { JOBS_INDEX_DIRECTORY } from './jobs-index.js';
export { openFileEngine, openQueuesEngine } from './open-file-engine.js';
export { assertNothingLeftBehind, checkMovedTo, DirectoryNotes, MOVED_FILE_NAME } from './recovery/index.js';
export { OffsetIndexStore, SegmentStore } from './segment/index.js';
export { SharedDirectory, SharingFileEngine } from './shared-directory.js';

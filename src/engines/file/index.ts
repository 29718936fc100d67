export { borrowedLock, ensureRootDirectory, withLockRemedy } from './directory-ownership.js';
export { isReserveUsed } from './disk-reserve.js';
export { FileEngine, type FileEngineOptions, MAX_FILES_IN_USE } from './file-engine.js';
export type { FileTopicLog } from './file-topic-log.js';
export { jobFileBytes, JOBS_INDEX_DIRECTORY } from './jobs-index.js';
export { DEFAULT_STORAGE, dependenciesOn, openFileEngine, openQueuesEngine } from './open-file-engine.js';
export {
  assertNothingLeftBehind,
  checkMovedTo,
  DirectoryNotes,
  FLAGS_FILE_NAME,
  MOVED_FILE_NAME,
  MOVING_FILE_NAME,
} from './recovery/index.js';
export { SharedEngine } from './shared-engine.js';

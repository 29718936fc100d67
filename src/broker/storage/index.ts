export { CONTROL_LOG, LogControlStore } from './control/index.js';
export { MAX_FILES_IN_USE } from './file-engine.js';
export { FILE_SYSTEM, LOCK_WAIT_MS, StorageModule } from './storage.module.js';
export { openFileEngine } from './open-file-engine.js';
export { DirectoryNotes, MOVED_FILE_NAME } from './recovery/index.js';

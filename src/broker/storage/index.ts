export { MAX_FILES_IN_USE, SharingFileEngine } from '../../engines/file/index.js';
export { loadSharedEngine, type SharedEngine } from './shared-engine.js';
export { FILE_SYSTEM, GIVEN_ENGINE, IS_GUEST, LOCK_WAIT_MS, StorageModule } from './storage.module.js';

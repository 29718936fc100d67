export { DirectoryEngine } from '../../engines/directory/index.js';
export { DEFAULT_STORAGE, isReserveUsed, jobFileBytes, MAX_FILES_IN_USE } from '../../engines/file/index.js';
export { DIRECTORY_IN_TESTS, type DirectoryInTests } from './directory-in-tests.js';
export { loadSharedEngine, type SharedEngine } from './shared-engine.js';
export {
  directoryGuest,
  FILE_SYSTEM,
  GIVEN_ENGINE,
  IS_GUEST,
  LOCK_WAIT_MS,
  SHARES_DIRECTORY,
  StorageModule,
  STORES_JOBS,
} from './storage.module.js';

import { installedRequire } from '../packaging/index.js';

export type NativeLock = typeof import('fs-native-extensions').tryLock;

/**
 * Loads the addon on first use, so that importing the package works everywhere.
 * @returns undefined if it cannot be loaded: it has no build for musl, and a bundle may leave it out
 */
export function loadNativeLock(): NativeLock | undefined {
  try {
    return (installedRequire()('fs-native-extensions') as { tryLock: NativeLock }).tryLock;
  } catch {
    return undefined;
  }
}

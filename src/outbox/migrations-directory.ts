import { codeFile } from '../common/packaging/index.js';

/** The files in `migrations/`, in order. They are listed so that the check at startup works in a bundle. */
export const MIGRATION_NAMES: readonly string[] = ['0001_outbox'];

/** @throws {MmmqError} PACKAGE_MISSING in a bundle that runs without the installed package */
export function migrationsDirectory(): string {
  return codeFile('outbox/migrations');
}

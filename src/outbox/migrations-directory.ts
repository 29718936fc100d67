import { codeFile } from '../common/packaging/index.js';

/** The files in `migrations/`, in order. They are listed so that the check at startup works in a bundle. */
export const MIGRATION_NAMES: readonly string[] = ['0001_outbox'];

/** Files that are not migrations. Migrations end in `.js`, or in `.ts` when run from source. */
export const NON_MIGRATION_FILE = /\.(d\.ts|map)$|^index\.|\.spec\.ts$/;

/** @throws {MmmqError} PACKAGE_MISSING in a bundle that runs without the installed package */
export function migrationsDirectory(): string {
  return codeFile('outbox/migrations');
}

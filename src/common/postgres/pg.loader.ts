import { missingPackage } from '../options/index.js';
import { requirePg } from '../packaging/index.js';

type Pg = typeof import('pg');

/**
 * Loads the driver on first use, so a disabled outbox does not need it.
 * @throws {MmmqError} if `pg` is not installed
 */
export function loadPg(): Pg {
  // require() instead of import() keeps opening the database synchronous.
  return requirePg((error) => {
    throw missingPackage('the outbox needs pg', 'npm install pg@8', error);
  }) as Pg;
}

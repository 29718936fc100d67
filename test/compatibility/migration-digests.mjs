import { createHash } from 'node:crypto';

/** The SHA-256 of a migration's SQL. Its module exports either that text, or the function `up` of node-pg-migrate. */
export function digestOf(module) {
  const statements = Object.values(module).filter((value) => typeof value === 'string');
  module.up?.({ sql: (text) => statements.push(text) });
  if (statements.length === 0) throw new Error('the migration has no SQL');
  return createHash('sha256').update(statements.join('\n')).digest('hex');
}

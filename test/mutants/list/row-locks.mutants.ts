import type { Mutant } from '../mutant.js';

function mutantsOf(file: string) {
  return (name: string, spec: string, find: string, replace: string): Mutant => ({
    name: `row locks: ${name}`,
    insteadOfSweep: { spec: `test/engines/${spec}.postgres.spec.ts`, because: 'the sweep has no PostgreSQL' },
    edits: [{ file: `src/engines/postgres/${file}`, find, replace }],
  });
}

const locks = mutantsOf('row-locks.ts');
const coordinator = mutantsOf('coordinator.ts');
const entries = mutantsOf('entries.ts');
const migration = mutantsOf('schema/0008-unlocked-flush.sql.ts');

export const ROW_LOCKS_MUTANTS: readonly Mutant[] = [
  locks('each locked topic waits on the server', 'row-locks', 'this.oldestAgeMs >= LONG_LOCK_MS', 'false'),
  locks('a call is repeated after its first commit', 'row-locks', ' && !followsCommit(error)', ''),
  locks('a node that was cut off keeps its lock', 'locks', '    this.reportHolders();\n', ''),
  coordinator('a release of nothing starts a survey', 'row-locks', ' HAVING count(*) > 0', ''),
  entries('an append skips its flush', 'early-release', 'LIMIT 1 FOR KEY SHARE SKIP LOCKED', 'LIMIT 1'),
  migration('a poll skips its flush', 'early-release', 'LIMIT 1 FOR KEY SHARE SKIP LOCKED', 'LIMIT 1'),
];

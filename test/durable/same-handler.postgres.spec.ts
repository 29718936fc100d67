import { readdirSync } from 'node:fs';
import { join } from 'node:path';
import { inspect } from 'node:util';
import { afterAll, beforeAll, describe, expect, it } from '@jest/globals';
import { PostgresServer } from '../support/postgres-server.js';
import { temporaryDirectories } from '../support/temporary-directory.js';
import { type Case, IN_MEMORY, Run } from './same-handler/comparison.js';

/** Each such file in `same-handler/` exports `cases`. */
const SUFFIX = '.cases.ts';
const TIMEOUT_MS = 90_000;

const table: (Case & { subject: string; name: string })[] = [];
for (const file of readdirSync(join(import.meta.dirname, 'same-handler')).filter((each) => each.endsWith(SUFFIX))) {
  const subject = file.slice(0, -SUFFIX.length);
  const { cases } = await import(`./same-handler/${subject}.cases.js`);
  table.push(...cases.map((each: Case, index: number) => ({ ...each, subject, name: `${subject}-${index}` })));
}

const newDirectory = temporaryDirectories();
let postgres: PostgresServer;
let database: Promise<string> | undefined;

beforeAll(async () => {
  postgres = await PostgresServer.start();
});
afterAll(() => postgres.stop());

const textOf = (value: unknown) => inspect(value, { depth: null, sorted: true });
const sorted = (values: readonly unknown[]) => values.toSorted((a, b) => textOf(a).localeCompare(textOf(b)));

describe.each(table.map((each) => [each.subject, each.title, each] as const))('%s: %s', (_subject, _title, tested) => {
  it.each([
    ["with Nest's decorator", () => undefined],
    ['in memory', () => IN_MEMORY],
    ['on a directory', newDirectory],
    // The cases share it, because creating the schema costs more than a case.
    ['on PostgreSQL', () => (database ??= postgres.createDatabase())],
  ])(
    '%s',
    async (_where, newStore) => {
      const store = await newStore();
      const { sees } = store === undefined ? tested : (tested.differs ?? tested);
      const run = new Run(tested, tested.name, store);
      await run.untilSeen(sees.length);

      expect(sorted(run.seen)).toEqual(sorted(sees));
      if (store === undefined) return;
      if (tested.differs !== undefined) expect(run.logged.join('\n')).toMatch(tested.differs.message);
      if (tested.warns !== undefined) expect(run.logged.join('\n')).toMatch(tested.warns);
    },
    TIMEOUT_MS,
  );
});

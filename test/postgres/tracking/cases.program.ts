// Runs cases, and prints a line of JSON for each. It has no listener for `unhandledRejection`, so one would end it.
import { parseArgs } from 'node:util';
import { CORRECTED, CORRECTED_ON_TYPEORM, RELEASED, RELEASED_ON_TYPEORM } from './cases.js';
import { openShop } from './shop.js';

const { values: options, positionals: names } = parseArgs({
  allowPositionals: true,
  options: {
    setup: { type: 'string', default: 'TypeORM' },
    /** End with a rejection that has nothing to do with mmmq. */
    reject: { type: 'boolean' },
  },
});
/** A longer list is printed as its length. */
const MAX_LISTED = 10;
const cases = { ...RELEASED, ...RELEASED_ON_TYPEORM, ...CORRECTED, ...CORRECTED_ON_TYPEORM };
const shop = await openShop(options.setup);
const { tracked } = shop.setup;

for (const [index, name] of names.entries()) {
  const prefix = `${index}:`;
  const calls = Object.entries(shop.calls).map(([kind, call]) => [kind, (id: string) => call(prefix + id)]);
  const insert = (handle, id: string) => tracked.insert(handle, prefix + id);
  const result = await cases[name]({ ...tracked, ...Object.fromEntries(calls), insert, shop });
  const own = (ids: string[]) => {
    const listed = ids.filter((id) => id.startsWith(prefix)).map((id) => id.slice(prefix.length));
    return listed.length > MAX_LISTED ? listed.length : listed.toSorted();
  };
  console.log(JSON.stringify([name, result, own(await shop.rows(prefix)), own(await shop.stored())]));
}
await shop.close();
if (options.reject) void Promise.reject(new Error('an unrelated failure'));

// Updates durations.json from a run on Linux: node test/lanes/record-durations.mjs [<folder of its results>]
import { existsSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { format, resolveConfig } from 'prettier';
import { ROOT } from '../../scripts/steps.mjs';
import { DURATIONS_FILE, readDurations, withResults } from './durations.mjs';
import { LANES } from './lanes.mjs';
import { Reports } from './reports.mjs';

const reports = new Reports(process.argv[2]);
const durations = readDurations();
for (const lane of Object.keys(LANES)) {
  const updated = Object.entries(withResults(lane, durations[lane], reports.resultsOf(lane)));
  durations[lane] = Object.fromEntries(updated.filter(([spec]) => existsSync(join(ROOT, spec))));
}
const style = { ...(await resolveConfig(DURATIONS_FILE)), parser: 'json' };
writeFileSync(DURATIONS_FILE, await format(JSON.stringify(durations, null, 2), style));

import { readdirSync } from 'node:fs';
import { join } from 'node:path';
import { digestOf } from '../migration-digests.mjs';
import { importDist, release, writeJson } from './release.mjs';

export async function writeMigrations() {
  const digests = {};
  for (const folder of ['engines/postgres/schema', 'inbox/migrations', 'outbox/migrations']) {
    for (const file of readdirSync(join(release, 'dist', folder)).filter((name) => /^\d{4}.*\.js$/.test(name)))
      digests[`${folder}/${file.slice(0, -'.js'.length)}`] = digestOf(await importDist(`${folder}/${file}`));
  }
  writeJson('migrations.json', digests);
}

import { readFile } from 'node:fs/promises';
import { Client } from 'pg';
import { fixturePath } from './fixture.js';

/** Loads a dump on a connection of its own, because the dump empties the search path. */
export async function loadDump(connectionString: string, name: string): Promise<void> {
  const client = new Client({ connectionString });
  await client.connect();
  try {
    await client.query(await readFile(fixturePath(name), 'utf8'));
  } finally {
    await client.end();
  }
}

/* Writes compatibility fixtures with a built release. See ../fixtures/README.md. */
import assert from 'node:assert/strict';
import { mkdirSync } from 'node:fs';
import { writeFileEngine, writeKafkaEngine, writePostgresEngine } from './broker-state.mjs';
import { writeDataDirectory, writeSpool } from './directories.mjs';
import { writeInbox } from './inbox.mjs';
import { writePublicNames } from './names.mjs';
import { writeOutbox } from './outbox.mjs';
import { output, withDatabase } from './release.mjs';

const PARTS = {
  names: writePublicNames,
  'data-directory': writeDataDirectory,
  spool: writeSpool,
  outbox: () => withDatabase(writeOutbox),
  inbox: () => withDatabase(writeInbox),
  'file-engine': writeFileEngine,
  'postgres-engine': () => withDatabase(writePostgresEngine),
  'kafka-engine': writeKafkaEngine,
};

mkdirSync(output, { recursive: true });
for (const part of process.argv.slice(4)) {
  assert(part in PARTS, `unknown part ${part}; choose from ${Object.keys(PARTS).join(', ')}`);
  await PARTS[part]();
}

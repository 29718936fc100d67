import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { cli, importDist, output, require, startApplication, until, writeDump, writeJson } from './release.mjs';

/** Needs `outbox.json` in the output directory, because it applies one of that file's events. */
export async function writeInbox(url, client) {
  const { ConsumerEndpoint, ConsumerModule, MessageListener } = await importDist('consumer/index.js');
  const { defineContract } = await importDist('contracts/index.js');
  const { InboxDatabase, InboxModule, migrateInbox, pgTransactions, ReplayStore } = await importDist('inbox/index.js');
  const { contracts, topics } = JSON.parse(readFileSync(join(output, 'outbox.json'), 'utf8'));
  class Listeners {
    onPayment() {}
    onOrder() {}
  }
  const decorate = (method, decorator) =>
    decorator(Listeners.prototype, method, Object.getOwnPropertyDescriptor(Listeners.prototype, method));
  decorate('onPayment', MessageListener('payments', { inbox: 'billing' }));
  decorate('onOrder', MessageListener(defineContract(contracts[0]), { inbox: 'shipping' }));

  await migrateInbox(url);
  const pool = new (require('pg').Pool)({ connectionString: url });
  const transactions = pgTransactions(pool);
  const imports = [ConsumerModule.forRoot(), InboxModule.forRoot({ transactions, purgeIntervalMs: 10 })];
  const app = await startApplication(imports, [Listeners]);
  const deliver = async (message) => {
    const position = { 'mmmq-dispatcher': 'shop', 'mmmq-topic': JSON.parse(message).topic, 'mmmq-offset': '0' };
    const { body } = await app.get(ConsumerEndpoint).deliver({
      isBatch: false,
      headers: { 'content-type': 'application/json', 'mmmq-attempt': '1', ...position },
      body: Buffer.from(message),
      signal: new AbortController().signal,
    });
    assert.equal(JSON.parse(body).acknowledgement, 'ACK', body);
  };
  const payment = (id, time) =>
    `{"topic":"payments","content":{"price": 1.50, "text": "é"},"id":"${id}","timestamp":${Date.parse(time)}}`;

  // Backdating its row makes the release purge the first message, and store a horizon.
  const purged = payment('purged', '2024-01-01T00:00:00Z');
  await deliver(purged);
  await client.query(`UPDATE mmmq_inbox.inbox_consumption SET applied_at = created_at`);
  await until(async () => (await client.query('SELECT FROM mmmq_inbox.inbox_horizon')).rowCount === 1);
  const applied = [payment('applied', '2025-06-01T00:00:00Z'), topics.orders[0]];
  for (const message of applied) await deliver(message);

  const scope = { subscription: 'shop', clusterId: 'cluster', topic: 'orders', topicId: 'topic-id' };
  const failure = {
    offset: 41n,
    eventId: 'e-1',
    documentSha256: 'ab',
    code: 'REJECTED',
    reason: 'no stock',
    attempts: 3,
  };
  for (const partition of [0, 1])
    await app.get(Symbol.for('mmmq.hold-store')).hold({ ...scope, ...failure, partition }, 0);
  const inbox = (...words) => cli('inbox', ...words, '--database', url);
  inbox(
    'decide',
    'shop',
    '0',
    'skip',
    '--row-version',
    '1',
    '--operator',
    'on-call',
    '--reason',
    'obsolete',
    '--approval',
    'CHG-7',
  );
  await new ReplayStore(new InboxDatabase(transactions, 'mmmq_inbox')).create({
    subscription: 'shop',
    selection: { source: 'DEAD_LETTERS', codes: ['REJECTED'] },
    isDryRun: false,
    ratePerSecond: 5,
    operator: 'on-call',
    reason: 'fixed',
  });
  await app.close();
  await pool.end();

  writeDump('inbox.sql', url);
  const rowsOf = (command) =>
    inbox(command)
      .trimEnd()
      .split('\n')
      .map((line) => JSON.parse(line));
  const lists = Object.fromEntries(['holds', 'decisions', 'replays'].map((command) => [command, rowsOf(command)]));
  writeJson('inbox.json', { purged, applied, lists });
}

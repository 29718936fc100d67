import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { afterAll, afterEach, beforeAll, beforeEach, describe, expect, it } from '@jest/globals';
import { PostgresServer } from '../support/postgres-server.js';
import { mmmq, type CommandEnd } from '../support/recording-terminal.js';
import { ShopDatabase } from './support/shop.js';

const DIRECTORY = join(import.meta.dirname, '../../docs/runbooks');
const SECTIONS = [
  'Detection',
  'Blast radius',
  'Guarantee while it lasts',
  'Safe first response',
  'Diagnosis',
  'Non-destructive mitigation',
  'Destructive actions, and who approves them',
  'Reconciliation',
  'Proof of recovery',
  'Rollback',
  'Audit and afterwards',
  'Metrics, errors, cards',
];

let server: PostgresServer;
let shop: ShopDatabase;
beforeAll(async () => {
  server = await PostgresServer.start();
});
afterAll(async () => {
  await server.stop();
});
beforeEach(async () => {
  shop = await ShopDatabase.create(server);
});
afterEach(async () => {
  await shop.close();
});

const page = (name: string): Promise<string> => readFile(join(DIRECTORY, `${name}.md`), 'utf8');

/** Runs the page's command that starts with `prefix`, substituting `values` for the placeholders in angle brackets. */
async function command(name: string, prefix: string, values: Readonly<Record<string, string>>): Promise<CommandEnd> {
  const line = (await page(name)).split('\n').find((each) => each.startsWith(`npx mmmq ${prefix}`));
  if (line === undefined) throw new Error(`${name} has no command ${prefix}`);
  const words = [...line.matchAll(/"([^"]*)"|(\S+)/g)].map((match) => match[1] ?? match[2] ?? '');
  const filled = words.slice(2).map((word) => word.replace(/^<(.+)>$/, (_, key: string) => values[key] ?? `<${key}>`));
  return mmmq([...filled, '--database', shop.url]);
}

/** Runs the page's SQL blocks in order. */
async function queries(name: string): Promise<readonly Record<string, unknown>[][]> {
  const blocks = [...(await page(name)).matchAll(/```sql\n([\s\S]*?)```/g)].map((match) => match[1] ?? '');
  const results: Record<string, unknown>[][] = [];
  for (const block of blocks) results.push(await shop.query(block));
  return results;
}

/** Appends two events of one aggregate and stops the first. */
async function stopped(state: 'EXHAUSTED' | 'HOLD'): Promise<readonly [string, string]> {
  const [first, second] = [
    await shop.appended({ aggregate: { type: 'order', id: 'o-1', sequence: 1 } }),
    await shop.appended({ aggregate: { type: 'order', id: 'o-1', sequence: 2 } }),
  ];
  await shop.inState(first.eventId, state);
  return [first.eventId, second.eventId];
}

const states = (eventId: string) =>
  shop.query<{ state: string; is_due: boolean }>(
    'SELECT state, eligible_at IS NOT NULL AS is_due FROM outbox_delivery WHERE event_id = $1 AND ' +
      `authority_status = 'CURRENT'`,
    [eventId],
  );

describe('the runbooks', () => {
  it.each([
    'outbox-backlog-and-stale-lease',
    'delivery-indeterminate-and-duplicate-burst',
    'schema-poison-or-record-too-large',
    'terminal-delivery-disposition',
    'producer-unavailable-or-unauthorized',
    'topic-policy-or-partition-change',
    'shutdown-deploy-and-secret-rotation',
    'cdc-not-ready',
    'cdc-gap-suspected',
  ])('%s has the standard sections in order [O160]', async (name) => {
    const headings = [...(await page(name)).matchAll(/^## (.+)$/gm)].map((match) => match[1]);
    expect(headings).toEqual(SECTIONS);
  });

  it('outbox-backlog-and-stale-lease finds stale claims, blocked scopes and vacuum blockers [O161]', async () => {
    const [, successor] = await stopped('EXHAUSTED');
    const orphan = await shop.appended();
    await shop.inState(orphan.eventId, 'CLAIMED', '-1 minute');

    const [summary, claims, scopes, snapshots] = await queries('outbox-backlog-and-stale-lease');
    expect(summary).toEqual(expect.arrayContaining([expect.objectContaining({ state: 'CLAIMED', count: '1' })]));
    expect(claims).toMatchObject([{ event_id: orphan.eventId, claim_owner: 'w', is_over: true }]);
    expect(scopes).toMatchObject([{ head_state: 'EXHAUSTED', waiting: '2' }]);
    expect(Array.isArray(snapshots)).toBe(true);
    const listed = await command('outbox-backlog-and-stale-lease', 'outbox list', {});
    expect(listed.output).toContain(successor);

    const held = await command('outbox-backlog-and-stale-lease', 'outbox dispose', {
      event: orphan.eventId,
      generation: '1',
      'row-version': '2',
    });
    expect([held.code, (await states(orphan.eventId))[0]?.state]).toEqual([0, 'HOLD']);
  });

  it('delivery-indeterminate-and-duplicate-burst lists events that may have been published twice [O162]', async () => {
    const twice = await shop.appended();
    const once = await shop.appended();
    const observe = (eventId: string, type: string, certainty: string | null, attempt: string) =>
      shop.query(
        `INSERT INTO outbox_delivery_attempt_observation (event_id, delivery_generation, publication_attempt_id,
          observation_type, destination_binding_revision, observed_at, acceptance_certainty)
          VALUES ($1, 1, $2, $3, 'r1', clock_timestamp(), $4)`,
        [eventId, attempt, type, certainty],
      );
    const [lost, second, only] = [1, 2, 3].map((digit) => `00000000-0000-4000-8000-00000000000${digit}`) as [
      string,
      string,
      string,
    ];
    await observe(twice.eventId, 'ATTEMPT_ADMITTED', null, lost);
    await observe(twice.eventId, 'OUTCOME_OBSERVED', 'INDETERMINATE', lost);
    await observe(twice.eventId, 'LATE_ACK_OBSERVED', 'ACCEPTED', lost);
    await observe(twice.eventId, 'OUTCOME_OBSERVED', 'ACCEPTED', second);
    await observe(once.eventId, 'OUTCOME_OBSERVED', 'ACCEPTED', only);

    const [suspects] = await queries('delivery-indeterminate-and-duplicate-burst');
    expect(suspects).toMatchObject([{ event_id: twice.eventId, in_doubt: '1', late: '1', accepted: '1' }]);
    const shown = await command('delivery-indeterminate-and-duplicate-burst', 'outbox show', { event: twice.eventId });
    expect(JSON.parse(shown.output)).toMatchObject({
      attempts: expect.arrayContaining([expect.objectContaining({ type: 'LATE_ACK_OBSERVED' })]),
    });
  });

  it('schema-poison-or-record-too-large finds and compensates the event, unblocking its scope [O163]', async () => {
    const [first, second] = await stopped('EXHAUSTED');
    await shop.query(`UPDATE outbox_delivery SET last_failure_class = 'RECORD_TOO_LARGE' WHERE event_id = $1`, [first]);
    const correction = await shop.appended();
    const [sizes] = await queries('schema-poison-or-record-too-large');
    expect(sizes).toMatchObject([
      { event_id: first, contract_id: 'shop.order-created', last_failure_class: 'RECORD_TOO_LARGE' },
    ]);
    expect(JSON.stringify(sizes)).not.toContain('tea');
    const values = { event: first, generation: '1', 'row-version': '2', compensation: correction.eventId };
    const done = await command('schema-poison-or-record-too-large', 'outbox dispose', values);
    expect([done.notes, done.code]).toEqual([expect.any(String), 0]);
    expect([await states(first), await states(second)]).toEqual([
      [{ state: 'COMPENSATED', is_due: false }],
      [{ state: 'READY', is_due: true }],
    ]);
  });

  it('terminal-delivery-disposition requeues, skips with an approval and shows the audit trail [O164]', async () => {
    const [first, second] = await stopped('HOLD');
    const values = { event: first, generation: '1', 'row-version': '2' };
    const requeued = await command(
      'terminal-delivery-disposition',
      `outbox dispose <event> REMEDIATE_AND_REQUEUE`,
      values,
    );
    expect(requeued.code).toBe(0);
    expect(await states(first)).toEqual([{ state: 'READY', is_due: true }]);

    await shop.inState(first, 'EXHAUSTED');
    const stale = await command('terminal-delivery-disposition', 'outbox dispose <event> SKIP_WITH_GAP', values);
    expect([stale.code, stale.notes]).toEqual([1, expect.stringContaining('generation 2')]);
    const skipped = await command('terminal-delivery-disposition', 'outbox dispose <event> SKIP_WITH_GAP', {
      ...values,
      generation: '2',
    });
    expect(skipped.code).toBe(0);
    expect([await states(first), await states(second)]).toEqual([
      [{ state: 'SKIPPED', is_due: false }],
      [{ state: 'READY', is_due: true }],
    ]);
    const [audit] = await queries('terminal-delivery-disposition');
    expect(audit).toMatchObject([{ disposition: 'SKIP_WITH_GAP' }, { disposition: 'REMEDIATE_AND_REQUEUE' }]);
  });
});

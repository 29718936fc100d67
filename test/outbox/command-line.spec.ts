import { afterAll, beforeAll, describe, expect, it } from '@jest/globals';
import { PostgresServer } from '../support/postgres-server.js';
import { mmmq } from '../support/recording-terminal.js';
import { ShopDatabase } from './support/shop.js';

let server: PostgresServer;
let shop: ShopDatabase;
beforeAll(async () => {
  server = await PostgresServer.start();
  shop = await ShopDatabase.create(server);
});
afterAll(async () => {
  await shop.close();
  await server.stop();
});

describe('mmmq outbox', () => {
  it('migrate creates the tables and does nothing the second time [O165]', async () => {
    const url = await server.createDatabase();
    expect(await mmmq(['outbox', 'list', '--database', url])).toMatchObject({
      code: 2,
      notes: expect.stringContaining('mmmq outbox migrate --schema mmmq_outbox'),
    });
    expect(await mmmq(['outbox', 'migrate', '--database', url])).toEqual({
      code: 0,
      output: 'done 0001_outbox\n',
      notes: '',
    });
    expect(await mmmq(['outbox', 'migrate', '--database', url])).toEqual({
      code: 0,
      output: 'no pending migrations\n',
      notes: '',
    });
    expect(await mmmq(['outbox', 'list', '--database', url])).toEqual({ code: 0, output: '', notes: '' });
  });

  it('list and show report a delivery, and dispose resolves it or reports a conflict [O166]', async () => {
    const { eventId } = await shop.appended({ aggregate: { type: 'order', id: 'o-9', sequence: 1 } });
    await shop.inState(eventId, 'EXHAUSTED');
    const at = ['--database', shop.url];
    const listed = await mmmq(['outbox', 'list', '--state', 'EXHAUSTED', ...at]);
    expect(JSON.parse(listed.output)).toMatchObject({ eventId, deliveryGeneration: 1, rowVersion: 2 });

    const decide = (version: string, ...more: string[]) =>
      mmmq(
        [
          'outbox',
          'dispose',
          eventId,
          'SKIP_WITH_GAP',
          ...at,
          '--operator',
          'alice',
          '--generation',
          '1',
          '--row-version',
          version,
        ].concat([
          '--reason-code',
          'TOO_LARGE',
          '--reason',
          'It is too large.',
          '--change',
          'INC-7',
          '--approval',
          'owner@shop',
          ...more,
        ]),
      );
    expect(await decide('2')).toMatchObject({ code: 2, notes: expect.stringContaining('confirm with --destructive') });
    expect(await decide('1', '--destructive')).toMatchObject({
      code: 1,
      notes: expect.stringContaining('current: generation 1, EXHAUSTED, row version 2'),
    });
    const key = ['--destructive', '--idempotency-key', 'decision-0001'];
    const done = await decide('2', ...key);
    expect([done.code, JSON.parse(done.output)]).toMatchObject([0, { eventId, to: { state: 'SKIPPED' } }]);
    expect((await decide('2', ...key)).output).toBe(done.output);

    const shown = await mmmq(['outbox', 'show', eventId, ...at]);
    expect(JSON.parse(shown.output)).toMatchObject({
      generations: [{ state: 'SKIPPED' }],
      audit: [{ operator: 'alice', reasonCode: 'TOO_LARGE' }],
    });
    expect(await mmmq(['outbox', 'show', 'nowhere', ...at])).toMatchObject({
      code: 2,
      notes: expect.stringContaining('no event "nowhere"'),
    });
    expect((await mmmq(['outbox', 'list', '--state', 'EXHAUSTED', ...at])).output).toBe('');
  });

  it('reports missing and invalid options [O167]', async () => {
    expect(await mmmq(['outbox', 'dispose', 'e-1', 'HOLD'])).toMatchObject({
      code: 2,
      notes: expect.stringContaining('--operator'),
    });
    expect(await mmmq(['outbox', 'list', '--limit', 'many'])).toMatchObject({
      code: 2,
      notes: expect.stringContaining('positive integer'),
    });
  });
});

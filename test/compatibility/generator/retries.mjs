/* Kills a broker whose messages wait for retries, and which has the control entries that came with them. */
import assert from 'node:assert/strict';
import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout } from 'node:timers/promises';
import {
  call,
  listen,
  range,
  SETTLE_MS,
  startBroker,
  until,
  writeDirectory,
  writeDump,
  writeJson,
} from './release.mjs';

const HOUR_MS = 3_600_000;
const MESSAGES = 24;
/** More lanes fail than the window holds, so they are parked. */
const waiting = { patterns: ['order.created'], backoff: { 'initial-ms': HOUR_MS, 'max-ms': HOUR_MS } };
const DISPATCHERS = [
  { name: 'keyed', ...waiting, order: 'key', window: 4, concurrency: 2 },
  { name: 'loose', ...waiting, order: 'none', window: 4, concurrency: 2 },
  { name: 'strict', ...waiting },
];
const SECRETS_KEY = 'a key of the fixtures, which protects nothing';
const SIGNING_SECRET = `whsec_${Buffer.from('a signing secret of the fixtures').toString('base64')}`;

/** @param compact fills `@retry` with garbage until it is compacted */
async function killedBroker(engine, compact) {
  const attempts = Object.fromEntries(DISPATCHERS.map(({ name }) => [name, range(MESSAGES).fill(0)]));
  const finished = Object.fromEntries(DISPATCHERS.map(({ name }) => [name, []]));
  let webhookId;
  const host = await listen(({ headers }, _body, response) => {
    const [name, offset] = [headers['mmmq-dispatcher'], Number(headers['mmmq-offset'])];
    if (name === 'hook') return void ((webhookId = headers['webhook-id']), response.writeHead(503).end());
    const attempt = (attempts[name][offset] += 1);
    // Offset 1 succeeds at its second attempt, which deletes its record. The other odd offsets always fail.
    if (offset % 2 === 0 || (offset === 1 && attempt === 2)) {
      finished[name].push(offset);
      return void response.end('{"acknowledgement":"ACK"}');
    }
    if (attempt < 3) response.writeHead(503).end();
    else response.end('{"acknowledgement":"NACK","reason":"out of stock"}');
  });
  const dispatchers = [
    ...DISPATCHERS.map((dispatcher) => ({ ...dispatcher, host })),
    { name: 'absent', host, patterns: ['invoice.*'] },
    ...(compact === undefined ? [] : [compact.dispatcher]),
  ];
  const broker = await startBroker(
    dispatchers,
    {
      broker: engine,
      admin: { port: 0, 'allowed-hosts': ['127.0.0.1'] },
      secrets: { 'signing-secrets-key': 'env:SECRETS_KEY' },
    },
    { SECRETS_KEY },
  );
  const admin = (...request) => call(broker.adminUrl(), ...request);
  const publish = (body) => call(broker.url, 'POST', 'messages', body);

  for (const n of range(MESSAGES)) await publish({ topic: 'order.created', key: `customer-${n % 16}`, content: n });
  await setTimeout(SETTLE_MS);
  for (const _ of range(2)) {
    for (const { name } of DISPATCHERS) await admin('POST', `dispatchers/${name}/retry`, {});
    await setTimeout(SETTLE_MS);
  }
  await compact?.run(broker, publish);

  // The first message was sent before ids had a digest, so its retries must keep their id.
  const hook = { host, patterns: ['user.created'], signingSecrets: [SIGNING_SECRET], webhookId: 'position' };
  await admin('PUT', 'dispatchers/hook', hook);
  await publish({ topic: 'user.created', content: 0 });
  await until(() => webhookId !== undefined);
  await admin('PUT', 'dispatchers/hook', { ...hook, webhookId: 'digest' });
  await setTimeout(SETTLE_MS);
  await admin('POST', 'dispatchers/hook/pause', {});
  await publish({ topic: 'user.created', content: 1 });

  await admin('PUT', 'schedules/rare', { cron: '0 0 29 2 *', topic: 'report.due', content: 1 });
  const run = await admin('POST', 'schedules/rare/runs', {}, { 'idempotency-key': 'by-hand' });
  await setTimeout(SETTLE_MS);

  const stuck = {};
  for (const { name } of DISPATCHERS) {
    const { lag, waitingRetries } = await admin('GET', `dispatchers/${name}`);
    stuck[name] = { lag, waitingRetries, attempts: attempts[name], finished: finished[name] };
  }
  const { settings } = await admin('GET', 'dispatchers/hook');
  await broker.kill();
  const state = { dispatchers: stuck, run, hook: { settings, webhookId, key: SECRETS_KEY, secret: SIGNING_SECRET } };
  return { dir: join(broker.cwd, 'data'), state };
}

/** Long errors of many messages give the 16 MiB of garbage that start a compaction. */
async function compaction() {
  let isFailing = true;
  const host = await listen(({ headers }, _body, response) => {
    const reason = String(Number(headers['mmmq-attempt']) % 2).repeat(1000);
    response.end(JSON.stringify(isFailing ? { acknowledgement: 'NACK', reason } : { acknowledgement: 'ACK' }));
  });
  const quick = { 'max-resends': 1000, backoff: { 'initial-ms': 1, 'max-ms': 1 } };
  return {
    dispatcher: { name: 'noise', host, patterns: ['noise'], order: 'none', concurrency: 64, ...quick },
    async run(broker, publish) {
      for (const content of range(64)) await publish({ topic: 'noise', content });
      await until(() => readdirSync(join(broker.cwd, 'data/@retry')).join().includes('.first'));
      isFailing = false;
      await until(async () => (await call(broker.adminUrl(), 'GET', 'dispatchers/noise')).lag === 0);
    },
  };
}

export async function writeFileRetries() {
  const { dir, state } = await killedBroker({}, await compaction());
  // The format is the first byte of the state, in the slot with the higher sequence number.
  const formatOf = (name) => {
    const bytes = readFileSync(join(dir, `order.created/checkpoints/${name}.ahead`));
    return bytes[(bytes.readBigInt64BE(4) > bytes.readBigInt64BE(4100) ? 0 : 4096) + 22];
  };
  assert.deepEqual([formatOf('keyed'), formatOf('loose')], [3, 4]);
  writeDirectory('file-retries', dir);
  writeJson('file-retries.json', state);
}

export async function writePostgresRetries(url) {
  const { state } = await killedBroker({ engine: 'postgres', postgres: { url } });
  writeDump('postgres-retries.sql.gz', url);
  writeJson('postgres-retries.json', state);
}

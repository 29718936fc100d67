/* Records the job protocol between the release's client and the release's server. */
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { mkdirSync, readdirSync } from 'node:fs';
import { connect, createServer } from 'node:net';
import { join } from 'node:path';
import { FROZEN_AT, makeCalls, onFrames } from '../job-calls.mjs';
import { withQueues } from '../job-checks.mjs';
import { importDist, jobApi, listen, startApplication, work, writeJson } from './release.mjs';

const client = { id: 1, address: 'fixture:1', queue: 'bull:mail', name: 'bull:mail', isWorker: true, connectedAtMs: 1 };
const calls = (id, ...list) => ({ protocol: 1, kind: 'calls', client: id, isWorker: false, limits: {}, calls: list });
/** What BullMQ's calls do not cause, or not in a fixed order. */
const OTHER_REQUESTS = [
  { protocol: 1, kind: 'wait', queue: 'bull:idle', timeoutMs: 1 },
  { protocol: 1, kind: 'wait', queue: 'bull:idle', after: [0, 0], timeoutMs: 1 },
  { protocol: 1, kind: 'presence', process: 'process-1', revision: 1, clients: [client] },
  { protocol: 1, kind: 'clients' },
  calls('client-01', [1, 'listCancelling', 'bull:idle', []], [2, 'lastEventId', 'bull:idle', []]),
  calls('client-02', [1, 'beginImport', 'bull:old', [{}, 7]], [2, 'listImported', 'bull:old', [0, 10]]),
  calls('client-02', [3, 'importKeys', 'bull:old', [[]]], [4, 'failVanished', 'bull:old', [['7']]]),
  calls('client-02', [5, 'endImport', 'bull:old', [7]], [6, 'beginImport', 'bull:old', [{}, 7]]),
  calls('client-03', [1, 'addLog', 'bull:orders', ['parent', 'once', 0]]),
  { ...calls('client-03', [1, 'addLog', 'bull:orders', ['parent', 'once', 0]]), isRepeat: true },
  calls('client-04', [1, 'getMeta', 'bull:idle', []], [2, 'promote', 'bull:idle', [7]]),
];

export async function writeJobProtocol() {
  const { now } = Date;
  Date.now = () => FROZEN_AT;
  const dir = join(work, 'protocol');
  const { BrokerModule } = await importDist('index.js');
  const app = await startApplication([BrokerModule.forRoot({ storage: { rootDir: dir }, queuesPath: '/queues' })]);
  await app.listen(0, '127.0.0.1');
  const api = await jobApi();
  const recorded = await recordHttp(api, await app.getUrl());
  writeJson('job-protocol.json', { ...recorded, socket: await recordSocket(api, dir) });
  await app.close();
  Date.now = now;
}

async function recordHttp(api, url) {
  const exchanges = [];
  const forward = async (path, request) => {
    const headers = { 'content-type': 'application/json' };
    const reply = await fetch(url + path, { method: 'POST', headers, body: request });
    return { path, request, status: reply.status, response: await reply.text() };
  };
  const proxy = await listen(async ({ url: path }, body, response) => {
    const exchange = await forward(path, body);
    // A long poll that its client has given up ends at any time.
    if (JSON.parse(body).kind !== 'wait') exchanges.push(exchange);
    response.writeHead(exchange.status).end(exchange.response);
  });
  const results = await makeCalls(api, api.mmmqConnection({ url: proxy }));
  const others = [];
  for (const request of OTHER_REQUESTS) others.push(await forward('/queues/calls', JSON.stringify(request)));
  // Only the last request is malformed.
  assert.equal(
    others.findIndex(({ status }) => status !== 200),
    others.length - 1,
  );
  return { results, exchanges, others };
}

/** The client finds a socket in another directory, which passes its bytes on to the owner's. */
async function recordSocket(api, dir) {
  const name = readdirSync(join(dir, '.mmmq.sockets')).find((each) => each.startsWith('queues'));
  const other = join(work, 'proxy');
  mkdirSync(join(other, '.mmmq.sockets'), { recursive: true, mode: 0o700 });
  const [fromClient, fromOwner] = [[], []];
  const proxy = createServer((socket) => {
    const owner = connect(join(dir, '.mmmq.sockets', name));
    onFrames(socket, ({ bytes }) => fromClient.push(bytes.toString('base64')));
    onFrames(owner, ({ bytes }) => fromOwner.push(bytes.toString('base64')));
    socket.pipe(owner).pipe(socket);
  });
  await once(proxy.listen(join(other, '.mmmq.sockets', name)), 'listening');
  await withQueues(api, api.mmmqConnection({ dir: other, serve: false }), (open) =>
    open.queue('framed').add('é', '🚚'),
  );
  await once(proxy.close(), 'close');
  assert(fromClient.length > 0);
  return { path: `.mmmq.sockets/${name}`, fromClient, fromOwner };
}

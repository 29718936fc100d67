import assert from 'node:assert/strict';
import { cpSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import {
  importDist,
  listen,
  logger,
  output,
  range,
  startBroker,
  storedMessages,
  until,
  work,
  writeJson,
} from './release.mjs';

export async function writeDataDirectory() {
  // Each consumer stops responding at its checkpoint. `billing` rejects two messages, which become dead letters.
  const checkpoints = { billing: { 'order.created': 7, 'payment.captured': 4 }, audit: { 'order.created': 3 } };
  const stalled = new Set();
  const dispatchers = [];
  for (const [name, offsets] of Object.entries(checkpoints)) {
    const host = await listen(({ headers }, _body, response) => {
      const [topic, offset] = [headers['mmmq-topic'], Number(headers['mmmq-offset'])];
      const isRejected = name === 'billing' && topic === 'order.created' && [1, 4].includes(offset);
      if (offset >= offsets[topic]) stalled.add(`${name} ${topic}`);
      else response.end(JSON.stringify({ acknowledgement: isRejected ? 'NACK' : 'ACK' }));
    });
    dispatchers.push({ name, host, patterns: Object.keys(offsets), 'max-resends': 1, backoff: { 'initial-ms': 1 } });
  }
  const broker = await startBroker(dispatchers);
  const published = [];
  for (const [topic, count] of Object.entries({ 'order.created': 12, 'payment.captured': 6, 'Mail.Sent': 2 })) {
    for (const offset of range(count)) {
      const id = offset % 4 === 3 ? undefined : `${topic}-${offset}`;
      const details = offset % 2 === 0 ? { key: `customer-${offset % 3}`, headers: { tenant: 'acme' } } : {};
      const content = `{"n": ${offset}, "price": 1.50, "big": 9007199254740993, "text": "é 한글 🚚 \\u00e9\\n"}`;
      const body = `${JSON.stringify({ topic, id, ...details }).slice(0, -1)},"content":${content}}`;
      const headers = { 'content-type': 'application/json' };
      const response = await fetch(`${broker.url}/messages`, { method: 'POST', headers, body });
      assert(response.ok, await response.text());
      if (id !== undefined) published.push({ topic, offset, body });
    }
  }
  const checkpointIsWritten = (name, topic, offset) => {
    const bytes = readFileSync(join(broker.cwd, 'data', topic, 'checkpoints', `${name}.checkpoint`));
    return bytes.length >= 8 && bytes.readBigInt64BE() === BigInt(offset);
  };
  await until(() => stalled.size === 3);
  for (const [name, offsets] of Object.entries(checkpoints)) {
    for (const [topic, offset] of Object.entries(offsets)) await until(() => checkpointIsWritten(name, topic, offset));
  }
  await broker.kill();
  cpSync(join(broker.cwd, 'data'), join(output, 'data-directory'), { recursive: true });
  writeJson('data-directory.json', { checkpoints, published, topics: await storedMessages(join(broker.cwd, 'data')) });
}

export async function writeSpool() {
  const { Producer } = await importDist('producer/index.js');
  const dir = join(work, 'spool');
  // The stub is unavailable at first. It then rejects the first message, which moves to the dead file.
  let rejects = false;
  const stub = await listen((_request, body, response) => {
    response.writeHead(rejects && body.includes('"rejected-0"') ? 400 : 503).end('{}');
  });
  const options = { deadlineMs: 100, backoff: { initialMs: 5, maxMs: 10 }, batch: { maxMessages: 1 }, logger };
  const producer = await Producer.open({ ...options, broker: stub, spool: { dir } });
  await producer.produce('order.created', { rejected: true }, { id: 'rejected-0' });
  for (const n of range(9)) {
    const details = n % 2 === 0 ? { id: `spooled-${n}`, key: `customer-${n}`, headers: { tenant: 'acme' } } : {};
    const receipt = await producer.produce(n % 3 === 2 ? 'mail.sent' : 'order.created', { n, text: 'é 🚚' }, details);
    assert.equal(receipt.outcome, 'spooled');
  }
  rejects = true;
  await until(() => producer.spoolDepth === 9);
  await producer.close();
  cpSync(dir, join(output, 'spool'), { recursive: true });

  const broker = await startBroker([]);
  const draining = await Producer.open({ broker: broker.url, spool: { dir }, logger });
  await until(() => draining.spoolDepth === 0);
  await draining.close();
  await broker.kill();
  writeJson('spool.json', { topics: await storedMessages(join(broker.cwd, 'data')) });
}

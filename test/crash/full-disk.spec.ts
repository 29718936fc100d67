import { closeSync, openSync, writeSync } from 'node:fs';
import { readdir, readFile, stat } from 'node:fs/promises';
import { join } from 'node:path';
import { afterEach, describe, expect, it } from '@jest/globals';
import { brokerProcesses, type BrokerProcess } from '../support/broker-process.js';
import { Gate } from '../support/gate.js';
import { smallDisks, type SmallDisk } from '../support/small-disk.js';
import { temporaryDirectories } from '../support/temporary-directory.js';
import { ack, answer, TestConsumer, type TestAnswer } from '../support/test-consumer.js';
import { until } from '../support/until.js';

const TOPIC = 'order.created';
const reject: TestAnswer = (_message, response) =>
  answer(response, 200, '{"acknowledgement":"NACK","retry":false,"reason":"not mine"}');
const PRODUCERS = 4;
/** The disk has twice this much free space, so the first publishes succeed. */
const RESERVE_BYTES = 48 * 1024;
/** Number of messages that the consumer rejects permanently. */
const REJECTED = 20;
/** Number of publishes that must fail for lack of space before the test continues. */
const FAILED_PUBLISHES = 12;

// Declared in cleanup order: the users of the disk, the disk, then its parent directory.
const brokers = brokerProcesses();
const consumers: TestConsumer[] = [];
const disks: SmallDisk[] = [];
afterEach(async () => {
  for (const consumer of consumers.splice(0)) await consumer.stop();
  for (const disk of disks.splice(0)) disk.remove();
});
const newDirectory = temporaryDirectories();

const small = smallDisks();

interface PublishResult {
  readonly content: string;
  readonly status: number;
  readonly body: { readonly acknowledgement: string; readonly offset?: number; readonly reason?: string };
}

/** Publishes messages and collects the responses of all producers. */
class PublishResults {
  private readonly results: PublishResult[] = [];
  private number = 0;

  constructor(private readonly topic = TOPIC) {}

  async publish(broker: BrokerProcess): Promise<PublishResult> {
    this.number += 1;
    const content = `${this.number} ${'x'.repeat(this.number % 1500)}`;
    const response = await broker.publish({ topic: this.topic, content });
    const given = { content, status: response.status, body: (await response.json()) as PublishResult['body'] };
    this.results.push(given);
    return given;
  }

  async publishUntil(broker: BrokerProcess, isEnough: () => boolean): Promise<void> {
    const producer = async (): Promise<void> => {
      while (!isEnough()) await this.publish(broker);
    };
    await Promise.all(Array.from({ length: PRODUCERS }, producer));
  }

  get acknowledged(): PublishResult[] {
    return this.results.filter(({ body }) => body.acknowledgement === 'ACK');
  }

  get refused(): PublishResult[] {
    return this.results.filter(({ body }) => body.acknowledgement !== 'ACK');
  }

  /** The acknowledged contents by offset, all of which must be delivered. */
  get contents(): string[] {
    const contents: string[] = [];
    for (const { content, body } of this.acknowledged) contents[body.offset ?? -1] = content;
    return contents;
  }
}

async function readiness(broker: BrokerProcess): Promise<{ status: number; text: string }> {
  const response = await fetch(`${broker.url}/health/ready`);
  return { status: response.status, text: await response.text() };
}

const contentsOf = (consumer: TestConsumer): string[] => {
  const contents: string[] = [];
  for (const { offset, body } of consumer.received)
    contents[offset] = (JSON.parse(body) as { content: string }).content;
  return contents;
};

/**
 * Checks entry by entry and record by record that the files contain only complete messages.
 * @param isKilled allows trailing preallocated zeros, which only shutdown or startup truncates
 */
async function expectIntactFiles(dataDir: string, count: number, isKilled = false): Promise<void> {
  const names = (await readdir(join(dataDir, TOPIC))).filter((name) => name.endsWith('.mmm')).sort();
  let found = 0;
  for (const name of names) {
    const segment = await readFile(join(dataDir, TOPIC, name));
    const index = await readFile(join(dataDir, TOPIC, name.replace('.mmm', '.idx')));
    const positions: number[] = [];
    let position = 0;
    // A message ends with a brace.
    const end = isKilled ? segment.findLastIndex((byte) => byte !== 0) + 1 : segment.length;
    while (position < end) {
      positions.push(position);
      position += 4 + segment.readInt32BE(position);
    }
    expect(position).toBe(end);
    const records = isKilled ? positions.length : index.length / 8;
    expect(positions).toEqual(Array.from({ length: records }, (_, record) => Number(index.readBigInt64BE(record * 8))));
    expect(index.subarray(records * 8).every((byte) => byte === 0)).toBe(true);
    found += positions.length;
  }
  expect(found).toBe(count);
}

/** Fills the disk completely. */
function fillToTheLastByte(path: string): void {
  const file = openSync(path, 'w');
  try {
    for (;;) writeSync(file, Buffer.alloc(4096));
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code !== 'ENOSPC') throw error;
  } finally {
    closeSync(file);
  }
}

const describeFull = 'problem' in small ? describe.skip : describe;
const where = 'problem' in small ? `skipped: ${small.problem}` : `using ${small.kind}`;

describeFull(`a broker on a full disk (${where})`, () => {
  it('rejects publishes, keeps delivering, restarts after a kill and recovers when space is freed', async () => {
    if ('problem' in small) return;
    const parent = await newDirectory();
    const disk = await small.create(parent);
    disks.push(disk);
    const delivery = new Gate();
    const consumer = await TestConsumer.start(
      (message, response) => void delivery.opened.then(() => ack(message, response)),
    );
    consumers.push(consumer);
    const dataDir = join(disk.dir, 'data');
    const options = {
      cwd: parent,
      under: disk.under,
      config: [
        'mmmq:',
        `  broker: { storage: { root-dir: '${dataDir}', reserve-bytes: ${RESERVE_BYTES} } }`,
        `  dispatchers: [{ name: audit, host: '${consumer.url}', patterns: ['order.**'], backoff: { initial-ms: ` +
          '10, max-ms: 50 } }]',
      ].join('\n'),
    };
    const results = new PublishResults();

    // Disk full: further publishes are rejected with a reason, and readiness names the topic.
    const first = await brokers.start(options);
    await results.publishUntil(first, () => results.refused.length >= FAILED_PUBLISHES);
    const refusedStatuses = new Set(results.refused.map(({ status, body }) => `${status} ${body.acknowledgement}`));
    expect([...refusedStatuses]).toEqual([`${disk.fullStatus} NACK`]);
    expect(results.acknowledged.length).toBeGreaterThan(10);
    if (disk.isObservable)
      expect(await readiness(first)).toEqual({ status: 503, text: expect.stringContaining(`"topic":"${TOPIC}"`) });

    // Stored messages are still delivered, and checkpoints are still written.
    const before = results.acknowledged.length;
    delivery.open();
    const checkpoint = join(dataDir, TOPIC, 'checkpoints/audit.checkpoint');
    await until(async () => Number((await readFile(checkpoint)).readBigInt64BE()) >= before);

    // Kill and restart on the full disk: exactly the acknowledged messages are stored.
    expect(await first.end('SIGKILL')).toEqual({ code: null, signal: 'SIGKILL' });
    await expectIntactFiles(dataDir, results.contents.length, true);
    const second = await brokers.start(options);
    await expectIntactFiles(dataDir, results.contents.length);
    expect((await stat(checkpoint)).size).toBe(8);
    await results.publishUntil(second, () => results.refused.length >= 2 * FAILED_PUBLISHES);
    if (disk.isObservable) expect((await readiness(second)).status).toBe(503);

    // Space freed: readiness recovers without a publish, and publishes succeed without a restart.
    await disk.addSpace(second);
    if (disk.isObservable) await until(async () => (await readiness(second)).status === 200);
    const after = await results.publish(second);
    expect(after).toMatchObject({ status: 200, body: { acknowledgement: 'ACK' } });
    expect((await readiness(second)).status).toBe(200);
    await results.publishUntil(second, () => results.acknowledged.length >= before + 200);
    await until(() => contentsOf(consumer).length === results.contents.length);
    expect(contentsOf(consumer)).toEqual(results.contents);
    expect(await second.end()).toEqual({ code: 0, signal: null });
    await expectIntactFiles(dataDir, results.contents.length);

    const { acknowledged, refused } = results;
    console.log(
      `full disk: on ${disk.kind}: ${acknowledged.length} acknowledged, ${refused.length} rejected, ` +
        `${consumer.received.length} deliveries`,
    );
  });
});

// A file size limit applies to each file separately, so releasing the reserve would not help other files.
const describeMounted = 'isMounted' in small && small.isMounted ? describe : describe.skip;

describeMounted(`the disk reserve on a full disk (requires a tmpfs; ${where})`, () => {
  it('keeps writing dead letters and checkpoints while publishes are rejected', async () => {
    if ('problem' in small) return;
    const parent = await newDirectory();
    const disk = await small.create(parent);
    disks.push(disk);
    const delivery = new Gate();
    const consumer = await TestConsumer.start(
      (message, response) => void delivery.opened.then(() => reject(message, response)),
    );
    consumers.push(consumer);
    const dataDir = join(disk.dir, 'data');
    const broker = await brokers.start({
      cwd: parent,
      under: disk.under,
      config: [
        'mmmq:',
        `  broker: { storage: { root-dir: '${dataDir}', reserve-bytes: ${RESERVE_BYTES} } }`,
        `  dispatchers: [{ name: audit, host: '${consumer.url}', patterns: ['order.**'], backoff: { initial-ms: ` +
          '10, max-ms: 50 } }]',
      ].join('\n'),
    });
    const rejected = new PublishResults();
    await rejected.publishUntil(broker, () => rejected.acknowledged.length >= REJECTED);
    const others = new PublishResults('ballast');
    await others.publishUntil(broker, () => others.refused.length >= FAILED_PUBLISHES);
    fillToTheLastByte(join(disk.dir, 'rest'));

    delivery.open();
    const checkpoint = join(dataDir, TOPIC, 'checkpoints/audit.checkpoint');
    const count = rejected.contents.length;
    await until(async () => Number((await readFile(checkpoint)).readBigInt64BE()) === count);
    expect((await stat(join(dataDir, '.mmmq.reserve'))).size).toBe(0);
    expect(await others.publish(broker)).toMatchObject({ status: 507, body: { acknowledgement: 'NACK' } });
    expect(await readiness(broker)).toEqual({
      status: 503,
      text: expect.stringContaining('is reserved for dead letters and checkpoints'),
    });

    await disk.addSpace(broker);
    await until(async () => (await readiness(broker)).status === 200);
    expect((await stat(join(dataDir, '.mmmq.reserve'))).size).toBe(RESERVE_BYTES);
    expect(await others.publish(broker)).toMatchObject({ status: 200 });
    expect(await broker.end()).toEqual({ code: 0, signal: null });
    expect((await stat(join(dataDir, 'dlq.audit/0000000000000000000.idx'))).size).toBe(8 * count);
    console.log(`full disk: on ${disk.kind}: ${count} dead letters with the reserve of ${RESERVE_BYTES} bytes`);
  });
});

describeMounted(`retention on a full disk (requires a tmpfs; ${where})`, () => {
  it('frees a disk that has no free block, and publishing resumes at the next offset', async () => {
    if ('problem' in small) return;
    const parent = await newDirectory();
    const disk = await small.create(parent);
    disks.push(disk);
    const delivery = new Gate();
    const consumer = await TestConsumer.start(
      (message, response) => void delivery.opened.then(() => ack(message, response)),
    );
    consumers.push(consumer);
    const broker = await brokers.start({
      cwd: parent,
      config: [
        'mmmq:',
        '  broker:',
        `    storage: { root-dir: '${join(disk.dir, 'data')}', reserve-bytes: 0 }`,
        "    retention: { check-interval-ms: 20, id-grace-ms: 0, policies: [{ patterns: ['**'], delivered: true }] }",
        `  dispatchers: [{ name: audit, host: '${consumer.url}', patterns: ['order.**'] }]`,
      ].join('\n'),
    });
    const results = new PublishResults();
    await results.publishUntil(broker, () => results.refused.length >= FAILED_PUBLISHES);
    fillToTheLastByte(join(disk.dir, 'rest'));

    delivery.open();
    const count = results.contents.length;
    const name = String(count).padStart(19, '0');
    const trimmed = [`${name}.first`, `${name}.idx`, `${name}.mmm`, 'checkpoints'].join();
    await until(async () => (await readdir(join(disk.dir, 'data', TOPIC))).sort().join() === trimmed);
    expect(await results.publish(broker)).toMatchObject({ status: 200, body: { offset: count } });
    expect((await readiness(broker)).status).toBe(200);
    await until(() => contentsOf(consumer).length === count + 1);
    expect(contentsOf(consumer)).toEqual(results.contents);
    expect(await broker.end()).toEqual({ code: 0, signal: null });
  });
});

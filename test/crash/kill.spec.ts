import { cp, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { afterEach, describe, expect, it } from '@jest/globals';
import { brokerProcesses, type BrokerProcess } from '../support/broker-process.js';
import { fileEngine, readAll } from '../support/file-engine.js';
import { withinSweepLimit } from '../support/sweep-budget.js';
import { temporaryDirectories } from '../support/temporary-directory.js';
import { answer, TestConsumer } from '../support/test-consumer.js';

/** `MMMQ_KILL_ROUNDS=1000 npm run jest -- test/crash/kill` for a longer run. */
const ROUNDS = Number(process.env['MMMQ_KILL_ROUNDS'] ?? 20);
/** Each round checks the whole log, so a new log is started after this many rounds. */
const ROUNDS_PER_LOG = 100;
/** For each series. */
const GATE_LIMIT_MS = 15_000;
/** Many producers and a concurrent dispatcher. */
const BUSY = { producers: 8, minAcks: 0, deliversMeanwhile: true };
/** An otherwise idle broker soon switches to inline I/O. */
const SINGLE_PRODUCER = { producers: 1, minAcks: 200, deliversMeanwhile: false };
const SERIES = [
  ...Array.from({ length: Math.ceil(ROUNDS / ROUNDS_PER_LOG) }, (_, index) => ({
    ...BUSY,
    series: `many producers, ${index + 1}`,
    rounds: Math.min(ROUNDS_PER_LOG, ROUNDS - index * ROUNDS_PER_LOG),
  })),
  { ...SINGLE_PRODUCER, series: 'one producer', rounds: Math.min(ROUNDS_PER_LOG, Math.ceil(ROUNDS / 4)) },
];
const TOPICS = ['order.created', 'order.paid', 'payment.done'];
const SEGMENT_MAX_BYTES = 20_000;
/** The kill comes after a random number of ACKs beyond `minAcks` and a random delay, up to these limits. */
const MAX_ACKS = 200;
const MAX_DELAY_MS = 4;

const brokers = brokerProcesses();
const newDirectory = temporaryDirectories();
const stops: (() => Promise<unknown>)[] = [];
afterEach(async () => {
  for (const stop of stops.splice(0)) await stop();
});

/** The exact bytes published. The log stores them with a timestamp added. */
interface Published {
  readonly topic: string;
  readonly id: string | undefined;
  readonly body: string;
}

/** The ACKs that all producers received, with their messages. */
class Acknowledged {
  count = 0;
  private readonly byTopic = new Map<string, Map<number, Published>>(TOPICS.map((topic) => [topic, new Map()]));
  private readonly nextOffsets = new Map<string, number>();
  private readonly waiting: { readonly count: number; readonly resolve: () => void }[] = [];

  /** @throws {Error} if the ACK is invalid or contradicts an earlier one */
  add(message: Published, receipt: { readonly topic: string; readonly offset: number }): void {
    const known = this.byTopic.get(message.topic);
    const text = `${message.body} was acknowledged with ${JSON.stringify(receipt)}`;
    if (receipt.topic !== message.topic || !Number.isSafeInteger(receipt.offset)) throw new Error(text);
    if (known?.has(receipt.offset)) throw new Error(`${text}, and so was ${known.get(receipt.offset)?.body}`);
    known?.set(receipt.offset, message);
    this.nextOffsets.set(message.topic, Math.max(this.nextOffset(message.topic), receipt.offset + 1));
    this.count += 1;
    for (const { count, resolve } of this.waiting) if (this.count >= count) resolve();
  }

  of(topic: string): ReadonlyMap<number, Published> {
    return this.byTopic.get(topic) ?? new Map();
  }

  /** Returns the highest acknowledged offset plus one. */
  nextOffset(topic: string): number {
    return this.nextOffsets.get(topic) ?? 0;
  }

  /** Waits until `count` ACKs have arrived. */
  reaches(count: number): Promise<void> {
    return new Promise((resolve) => this.waiting.push({ count, resolve }));
  }
}

/** Publishes sequentially. Every second message has an id and is resent until its outcome is known. */
class Producer {
  resends = 0;
  private number = 0;
  /** The message that was in flight when the broker was killed. */
  private inFlight: Published | undefined;

  constructor(
    private readonly name: string,
    private readonly acknowledged: Acknowledged,
  ) {}

  /**
   * Publishes until the broker is gone.
   * @throws {Error} on an invalid response
   */
  async publishTo(broker: BrokerProcess): Promise<void> {
    if (!(await this.resendTo(broker))) return;
    while (await this.publish(broker, this.next()));
  }

  /** @returns whether the broker is still running */
  async resendTo(broker: BrokerProcess): Promise<boolean> {
    const { inFlight } = this;
    if (inFlight === undefined) return true;
    this.resends += 1;
    return this.publish(broker, inFlight);
  }

  private next(): Published {
    this.number += 1;
    const topic = TOPICS[this.number % TOPICS.length] ?? '';
    const id = this.number % 2 === 0 ? `${this.name}.${this.number}` : undefined;
    const content = JSON.stringify({
      producer: this.name,
      number: this.number,
      filler: 'x'.repeat((this.number * 37) % 700),
    });
    return { topic, id, body: `{"topic":"${topic}","content":${content}${id === undefined ? '' : `,"id":"${id}"`}}` };
  }

  private async publish(broker: BrokerProcess, message: Published): Promise<boolean> {
    const received = await broker
      .publish(message.body)
      .then(async (response) => ({ status: response.status, text: await response.text() }))
      .catch(() => undefined);
    this.inFlight = received === undefined && message.id !== undefined ? message : undefined;
    if (received === undefined) return false;
    const receipt = JSON.parse(received.text) as { acknowledgement: string; topic: string; offset: number };
    if (received.status !== 200 || receipt.acknowledgement !== 'ACK') {
      throw new Error(`${message.body} got the response ${received.status} ${received.text}`);
    }
    this.acknowledged.add(message, receipt);
    return true;
  }
}

/** Records the first delivery at each offset, and any violations. */
class Deliveries {
  readonly faults: string[] = [];
  private readonly byTopic = new Map<string, string[]>(TOPICS.map((topic) => [topic, []]));

  add(topic: string, offset: number, body: string): void {
    const bodies = this.of(topic);
    const first = bodies[offset];
    if (first === undefined && offset === bodies.length) bodies.push(body);
    else if (first === undefined) this.faults.push(`${topic}: received offset ${offset}, expected ${bodies.length}`);
    else if (first !== body) this.faults.push(`${topic}: offset ${offset} was first ${first} and then ${body}`);
  }

  of(topic: string): string[] {
    return this.byTopic.get(topic) ?? [];
  }
}

/** Reads every message of a data directory that a broker has already recovered. */
async function logOf(dataDir: string): Promise<ReadonlyMap<string, readonly string[]>> {
  const { engine, log: logLines } = fileEngine(dataDir, { segmentMaxBytes: SEGMENT_MAX_BYTES });
  const topics = new Map<string, string[]>();
  for (const log of await engine.open()) {
    const entries = await readAll(log, 0, { maxCount: 500, maxBytes: 1_000_000 });
    const payloads = entries.map(({ payload, corruption }) => payload?.toString() ?? `${corruption}`);
    topics.set(log.topic, payloads);
  }
  await engine.close();
  // Only checkpoints are written during the copy, so the broker must have left no segment or index to repair.
  expect(logLines.filter((line) => /recovery of .*\.(mmm|idx)/.test(line))).toEqual([]);
  return topics;
}

const publishedOf = (stored: string | undefined): string | undefined => stored?.replace(/,"timestamp":\d+\}$/, '}');

describe('a killed broker', () => {
  it.each(SERIES)(
    'keeps acknowledged messages in order and ids unique over up to $rounds kills under load ($series)',
    async ({ rounds, producers: producerCount, minAcks, deliversMeanwhile }) => {
      const cwd = await newDirectory();
      const deliveries = new Deliveries();
      const consumer = await TestConsumer.start(({ topic, offset, body }, response) => {
        deliveries.add(topic, offset, body);
        answer(response, 200, '{"acknowledgement":"ACK"}');
      });
      stops.push(() => consumer.stop());
      const storing = `mmmq:\n  broker: { segment: { max-bytes: ${SEGMENT_MAX_BYTES} } }`;
      const delivering = [
        storing,
        '  dispatchers:',
        `    - { name: all, host: '${consumer.url}', patterns: ['**'], backoff: { initial-ms: 10, max-ms: 50 } }`,
      ].join('\n');
      const acknowledged = new Acknowledged();
      const producers = Array.from(
        { length: producerCount },
        (_, index) => new Producer(`producer-${index}`, acknowledged),
      );
      let log: ReadonlyMap<string, readonly string[]> = new Map();
      let torn = 0;

      /** Checks the current log against everything observed so far. */
      const check = (now: ReadonlyMap<string, readonly string[]>): void => {
        for (const topic of TOPICS) {
          const stored = now.get(topic) ?? [];
          for (const [offset, { body }] of acknowledged.of(topic)) {
            if (publishedOf(stored[offset]) !== body)
              expect([topic, offset, stored[offset]]).toEqual([topic, offset, body]);
          }
          // A message never changes once it was read at an offset, from disk after an earlier kill or by the consumer.
          for (const before of [log.get(topic) ?? [], deliveries.of(topic)]) {
            const changed = before.findIndex((payload, offset) => payload !== stored[offset]);
            if (changed !== -1) expect([topic, changed, stored[changed]]).toEqual([topic, changed, before[changed]]);
          }
          const ids = new Set<string>();
          for (const [offset, payload] of stored.entries()) {
            const { id } = JSON.parse(payload) as { id?: string };
            if (id === undefined) continue;
            if (ids.has(id)) expect([topic, offset, id]).toEqual('an id that did not occur earlier');
            ids.add(id);
          }
        }
        expect(deliveries.faults).toEqual([]);
        log = now;
      };

      /** Starts a broker, lets it recover, and checks a copy of its data directory. */
      const startAndCheck = async (config: string): Promise<BrokerProcess> => {
        const broker = await brokers.start({ cwd, config });
        if (/recovery of /.test(broker.output + broker.errors)) torn += 1;
        const copy = join(cwd, 'copy');
        await cp(join(cwd, 'data'), copy, { recursive: true });
        check(await logOf(copy));
        await rm(copy, { recursive: true });
        return broker;
      };

      let kills = 0;
      for (const round of withinSweepLimit(GATE_LIMIT_MS, Array.from({ length: rounds }).keys())) {
        kills = round + 1;
        const broker = await startAndCheck(deliversMeanwhile ? delivering : storing);
        const enough = acknowledged.reaches(acknowledged.count + minAcks + Math.ceil(Math.random() * MAX_ACKS));
        const load = Promise.all(producers.map((producer) => producer.publishTo(broker)));
        await Promise.race([enough, load]);
        // The sleep only randomizes the moment of the kill. Half of the kills are immediate.
        if (Math.random() < 0.5) await sleep(Math.random() * MAX_DELAY_MS);
        expect(await broker.end('SIGKILL')).toEqual({ code: null, signal: 'SIGKILL' });
        await load;
      }

      const broker = await startAndCheck(delivering);
      await Promise.all(producers.map((producer) => producer.resendTo(broker)));
      const isDrained = (topic: string): boolean =>
        deliveries.of(topic).length >= Math.max(log.get(topic)?.length ?? 0, acknowledged.nextOffset(topic));
      await consumer.until(() => deliveries.faults.length > 0 || TOPICS.every(isDrained));
      expect(await broker.end('SIGTERM')).toEqual({ code: 0, signal: null });
      check(await logOf(join(cwd, 'data')));
      for (const topic of TOPICS) expect(deliveries.of(topic)).toEqual(log.get(topic));

      const resends = producers.reduce((sum, producer) => sum + producer.resends, 0);
      console.log(
        `kill test: ${kills} rounds, ${torn} needed recovery, ${acknowledged.count} acknowledged, ` +
          `${resends} resends with an id, ${consumer.received.length} deliveries`,
      );
    },
    60_000 + ROUNDS_PER_LOG * 10_000,
  );
});

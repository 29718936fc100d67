import { readdir } from 'node:fs/promises';
import { join } from 'node:path';
import { setTimeout } from 'node:timers/promises';
import { afterAll, beforeAll, describe, expect, it } from '@jest/globals';
import { type BrokerProcess, brokerProcesses } from '../support/broker-process.js';
import { temporaryDirectories } from '../support/temporary-directory.js';
import { TestConsumer } from '../support/test-consumer.js';
import { below, seededRandom } from './seeded-random.js';

/** `MMMQ_DELAY_KILLS` sets the number of kills. */
const KILLS = Number(process.env['MMMQ_DELAY_KILLS'] ?? '4');
const CLIENTS = 8;
const WAIT_MS = 120_000;

const brokers = brokerProcesses();
const newDirectory = temporaryDirectories();

async function waitFor(condition: () => boolean | Promise<boolean>): Promise<void> {
  for (const endMs = performance.now() + WAIT_MS; !(await condition()); await setTimeout(10))
    if (performance.now() > endMs) throw new Error(`condition not met: ${condition.toString()}`);
}

describe('the built broker with delayed messages', () => {
  let consumer: TestConsumer;

  beforeAll(async () => {
    consumer = await TestConsumer.start();
  });
  afterAll(() => consumer.stop());

  it(
    'loses none, repeats none and delivers none early when it is killed under load',
    async () => {
      const random = seededRandom(1);
      const cwd = await newDirectory();
      const config = JSON.stringify({
        mmmq: {
          admin: { port: 0 },
          broker: { delay: { 'compact-bytes': 8192 }, segment: { 'max-bytes': 16_384 } },
          dispatchers: [{ name: 'd', host: consumer.url, patterns: ['**'] }],
        },
      });
      const [due, cancelled] = [new Set<string>(), new Set<string>()];
      /** Requests without a response, which the next broker gets again. */
      const unanswered: { topic: string; id: string }[] = [];
      let count = 0;

      const client = async (broker: BrokerProcess): Promise<void> => {
        for (;;) {
          const message = unanswered.pop() ?? { topic: `t${count % 3}`, id: `m${(count += 1)}` };
          const { topic, id } = message;
          const response = await broker.publish({ ...message, content: id, delayMs: below(random, 400) }).catch(() => {
            unanswered.push(message);
          });
          if (response === undefined) return;
          if (response.status !== 200) throw new Error(`${id}: ${response.status} ${await response.text()}`);
          if (random() > 0.2) due.add(id);
          else {
            const url = `${broker.url}/messages/delayed?topic=${topic}&id=${id}`;
            const cancel = await fetch(url, { method: 'DELETE' }).catch(() => undefined);
            if (cancel === undefined) return;
            expect([200, 404]).toContain(cancel.status);
            (cancel.ok ? cancelled : due).add(id);
          }
        }
      };

      for (let kill = 0; kill < KILLS; kill += 1) {
        const broker = await brokers.start({ cwd, config });
        const clients = Promise.all(Array.from({ length: CLIENTS }, () => client(broker)));
        const [enough, received] = [due.size + 100 + below(random, 100), consumer.received.length + 40];
        await Promise.race([clients, waitFor(() => due.size >= enough && consumer.received.length >= received)]);
        await broker.end('SIGKILL');
        await clients;
      }

      const admin = `${await (await brokers.start({ cwd, config })).adminUrl()}/admin/v1`;
      const get = async (path: string) => (await fetch(`${admin}/${path}`)).json();
      await waitFor(async () => (await get('delayed')).pending === 0 && (await get('overview')).lag === 0);
      // Delivery is at least once, so a repeated delivery has the same offset.
      const entries = new Map(consumer.received.map(({ topic, offset, body }) => [`${topic} ${offset}`, body]));
      const messages = Array.from(entries.values(), (body) => JSON.parse(body));
      const ids = new Set(messages.map(({ id }) => id));
      expect({
        lost: [...due].filter((id) => !ids.has(id)),
        repeated: messages.length - ids.size,
        early: messages.filter(({ timestamp, deliverAt }) => !(timestamp >= deliverAt)),
        notCancelled: [...cancelled].filter((id) => ids.has(id)),
      }).toEqual({ lost: [], repeated: 0, early: [], notCancelled: [] });
      expect(cancelled.size).toBeGreaterThan(0);
      expect(await readdir(join(cwd, 'data', '@delay'))).toContainEqual(expect.stringMatching(/\.first$/));
    },
    WAIT_MS * (KILLS + 2),
  );
});

import { setImmediate } from 'node:timers/promises';
import type { DispatcherRun } from '../../src/broker/dispatcher/dispatcher-run.js';
import { Dispatcher, type DispatcherOptions } from '../../src/broker/dispatcher/index.js';
import { Host, TopicPattern, type ConsumerReply, type Engine, type TopicLog } from '../../src/core/index.js';
import { ManualClock } from './manual-clock.js';

const answer = (status: number, body: string): ConsumerReply => ({ kind: 'answer', status, body: Buffer.from(body) });

export const REPLIES = {
  ack: answer(200, '{"acknowledgement":"ACK"}'),
  nack: answer(200, '{"acknowledgement":"NACK"}'),
  reject: answer(200, '{"acknowledgement":"NACK","retry":false}'),
  busy: answer(503, ''),
  down: { kind: 'failure', reason: 'connection refused (ECONNREFUSED)' },
} as const;

export interface Attempt {
  readonly topic: string;
  readonly offset: number;
  readonly key: string | undefined;
  readonly attempt: number;
  readonly count: number;
  /** On the dispatcher's clock, since it started. */
  readonly atMs: number;
}

export type Script = (attempt: Attempt) => ConsumerReply | Promise<ConsumerReply>;

/** Stored messages with these keys. */
export function keyed(keys: readonly (string | undefined)[], fields: object = {}): Buffer[] {
  return keys.map((key, content) => Buffer.from(JSON.stringify({ topic: 't', content, key, ...fields })));
}

/** The dispatcher `d` on an open engine, with a manual clock and a function as its consumer. */
export class ScriptedDispatcher {
  readonly attempts: Attempt[] = [];
  readonly deadLetters: { offset: number; reason: string; attempts: number }[] = [];
  readonly dispatcher: Dispatcher;
  readonly run: DispatcherRun;
  maxInFlight = 0;
  private inFlight = 0;

  constructor(
    engine: Engine,
    options: DispatcherOptions,
    public script: Script = () => REPLIES.ack,
    readonly clock = new ManualClock(),
  ) {
    const startMs = clock.now();
    const post = async ({ headers }: { headers: Readonly<Record<string, string>> }): Promise<ConsumerReply> => {
      const [offset, attempt, count] = ['offset', 'attempt', 'count'].map((name) =>
        Number(headers[`mmmq-${name}`] ?? 1),
      );
      const [topic, key] = [String(headers['mmmq-topic']), headers['mmmq-key']];
      const sent = { topic, key, offset, attempt, count, atMs: clock.now() - startMs } as Attempt;
      this.attempts.push(sent);
      this.maxInFlight = Math.max(this.maxInFlight, (this.inFlight += 1));
      try {
        return await this.script(sent);
      } finally {
        this.inFlight -= 1;
      }
    };
    const client = { post, close: async () => {} };
    this.dispatcher = new Dispatcher('d', Host.of('http://consumer.test'), [TopicPattern.of('**')], {
      ...options,
      client,
    });
    const topicQueues = {
      join: engine.join.bind(engine),
      append: async ({ bytes }: { bytes: Buffer }) => ({
        topic: 'dlq.d',
        offset: this.deadLetters.push(JSON.parse(String(bytes)).content) - 1,
      }),
    };
    this.run = this.dispatcher.attach({ topicQueues: topicQueues as never, clock, random: () => 0 });
    engine.onTopic((log: TopicLog) => this.run.subscribe(Object.assign(log, { checkedFrom: 0 })));
  }

  get offsets(): number[] {
    return this.attempts.map(({ offset }) => offset);
  }

  get status() {
    const [worker] = this.run.workers.values();
    return worker?.status;
  }

  /** Waits until only the clock or a held response can cause progress. */
  async settle(): Promise<void> {
    for (let quietTurns = 0; quietTurns < 5;) {
      const { length } = this.attempts;
      await setImmediate();
      const isBusy = this.dispatcher.subscriptions.some(({ state }) => state === 'draining');
      const isWaiting = !isBusy || this.run.isPaced || this.inFlight > 0;
      quietTurns = isWaiting && length === this.attempts.length ? quietTurns + 1 : 0;
    }
  }

  /** Jumps over every wait until nothing is left. */
  async drain(): Promise<void> {
    do await this.settle();
    while (this.clock.advanceToNext());
  }
}

import { describe, expect, it } from '@jest/globals';
import { IdempotencyMemory, type IdempotencyLimits, TopicQueue } from '../../src/broker/topic-queue/index.js';
import { systemClock } from '../../src/foundation/common/async/index.js';
import { ENTRY_HEADER_BYTES } from '../../src/foundation/core/index.js';
import { messageOf, PublishRefusedError } from '../../src/foundation/message/index.js';
import * as fc from '../support/fast-check.js';
import { MemoryEngine } from '../support/memory-engine.js';

const TOPICS = ['order.created', 'order.paid'];

type Step =
  | { readonly kind: 'publish'; readonly topic: string; readonly id: string | undefined; readonly content: string }
  | { readonly kind: 'restart' };

const step: fc.Arbitrary<Step> = fc.oneof(
  {
    weight: 12,
    arbitrary: fc.record({
      kind: fc.constant('publish' as const),
      topic: fc.constantFrom(...TOPICS),
      id: fc.constantFrom(undefined, 'a', 'b', 'c', 'd'),
      content: fc.constantFrom('x', 'y', 'x'.repeat(60)),
    }),
  },
  { weight: 1, arbitrary: fc.constant({ kind: 'restart' as const }) },
);

interface ModelEntry {
  readonly id: string | undefined;
  readonly content: string;
  readonly bytes: number;
}

/** The documented deduplication rule: find the last message with this id in the window of the next offset. */
function expectedOutcome(
  entries: readonly ModelEntry[],
  id: string | undefined,
  content: string,
  limits: IdempotencyLimits,
): number | 'rejected' {
  if (id === undefined) return entries.length;
  let bytes = 0;
  for (let offset = entries.length - 1; offset >= 0; offset -= 1) {
    const entry = entries[offset] as ModelEntry;
    bytes += entry.bytes;
    if (entries.length - offset > limits.maxCount || bytes > limits.maxBytes) break;
    if (entry.id === id) return entry.content === content ? offset : 'rejected';
  }
  return entries.length;
}

describe('The idempotency window', () => {
  it('matches a list model across restarts, evicted windows and both limits', async () => {
    await fc.assert(
      fc.property(
        fc.array(step, { maxLength: 60 }),
        fc.record({ maxCount: fc.integer({ min: 1, max: 8 }), maxBytes: fc.integer({ min: 100, max: 900 }) }),
        fc.integer({ min: 1, max: 6 }),
        async (steps, limits, maxIds) => {
          let engine = new MemoryEngine();
          for (const topic of TOPICS) engine.withTopic(topic);
          const start = (): Map<string, TopicQueue> => {
            const idempotencyMemory = new IdempotencyMemory(maxIds);
            const options = { clock: systemClock, idempotencyMemory, idempotencyLimits: limits };
            return new Map([...engine.logs].map(([topic, log]) => [topic, new TopicQueue(log, options)]));
          };
          let queues = start();
          const model = new Map<string, ModelEntry[]>(TOPICS.map((topic) => [topic, []]));

          for (const each of steps) {
            if (each.kind === 'restart') {
              engine = engine.restarted();
              queues = start();
              continue;
            }
            const { topic, id, content } = each;
            const entries = model.get(topic) as ModelEntry[];
            const expected = expectedOutcome(entries, id, content, limits);
            const outcome = await (queues.get(topic) as TopicQueue)
              .append(messageOf({ topic, id, content }))
              .catch((error: unknown) => {
                if (error instanceof PublishRefusedError && error.status === 422) return 'rejected';
                throw error;
              });
            expect(outcome).toBe(expected);
            if (expected === entries.length) {
              const payload = engine.logs.get(topic)?.payloads.at(-1) as Buffer;
              entries.push({ id, content, bytes: ENTRY_HEADER_BYTES + payload.length });
            }
            expect(engine.logs.get(topic)?.nextOffset).toBe(entries.length);
          }
        },
      ),
      { numRuns: 300 },
    );
  });

  it('treats batched messages like single ones, across restarts and evicted windows', async () => {
    const limits = { maxCount: 1_000, maxBytes: 1_000_000 };
    const message = fc.record({
      id: fc.constantFrom(undefined, 'a', 'b', 'c', 'd', 'e', 'f'),
      content: fc.constantFrom('x', 'y'),
    });
    const batch = fc.record({
      topic: fc.constantFrom(...TOPICS),
      isRestarted: fc.boolean(),
      messages: fc.array(message, { maxLength: 12 }),
    });
    await fc.assert(
      fc.property(fc.array(batch, { maxLength: 12 }), fc.integer({ min: 1, max: 6 }), async (batches, maxIds) => {
        let engine = new MemoryEngine();
        for (const topic of TOPICS) engine.withTopic(topic);
        const start = (): Map<string, TopicQueue> => {
          const options = {
            clock: systemClock,
            idempotencyMemory: new IdempotencyMemory(maxIds),
            idempotencyLimits: limits,
          };
          return new Map([...engine.logs].map(([topic, log]) => [topic, new TopicQueue(log, options)]));
        };
        let queues = start();
        const model = new Map<string, ModelEntry[]>(TOPICS.map((topic) => [topic, []]));
        for (const { topic, isRestarted, messages } of batches) {
          if (isRestarted) {
            engine = engine.restarted();
            queues = start();
          }
          const entries = model.get(topic) as ModelEntry[];
          const expected = messages.map(({ id, content }) => {
            const outcome = expectedOutcome(entries, id, content, limits);
            if (outcome === entries.length) entries.push({ id, content, bytes: 1 });
            return outcome;
          });
          const outcomes = await (queues.get(topic) as TopicQueue).appendAll(
            messages.map(({ id, content }) => messageOf({ topic, id, content })),
          );
          expect(outcomes.map((outcome) => (outcome.status === 'fulfilled' ? outcome.value : 'rejected'))).toEqual(
            expected,
          );
          expect(engine.logs.get(topic)?.nextOffset).toBe(entries.length);
        }
      }),
      { numRuns: 300 },
    );
  });
});

import type { Mutant } from '../mutant.js';

const APPEND_QUEUE = 'src/broker/topic-queue/append-queue.ts';
const TOPIC_QUEUE = 'src/broker/topic-queue/topic-queue.ts';
const WINDOW = 'src/broker/topic-queue/idempotency-window.ts';
const seenIn = 'idempotent resend';
const IN_BATCHES = {
  spec: 'src/broker/topic-queue/topic-queue.spec.ts',
  because: 'the producers of the sweep publish single messages, not batches',
};

const STORE =
  'const outcome =\n' +
  '        bytes > this.groupMaxBytes ? this.#tooLarge(bytes) : await this.log.append(payloads, idCheck, options);';

/** Above the log, each topic has one append queue with one writer, and each id is stored once. */
export const PUBLISH_MUTANTS: readonly Mutant[] = [
  {
    name: 'waiting messages are stored in reverse order',
    seenIn: 'eight producers, three topics',
    edits: [
      {
        file: APPEND_QUEUE,
        find: 'for (const run of this.#waiting) {',
        replace: 'for (const run of this.#waiting.toReversed()) {',
      },
    ],
  },
  {
    name: 'two group commits of one topic run concurrently',
    seenIn: 'eight producers, three topics',
    edits: [
      {
        file: APPEND_QUEUE,
        find: '    this.#waiting.push({ messages, checkedTo, options, outcomes: [], resolveRun });',
        replace: `    if (this.#isWorking) {
      void this.log
        .append(messages.map((message) => message.stored(this.clock.now())))
        .catch((failure) => ({ offsets: [], failure }))
        .then(({ offsets, failure }) =>
          resolveRun(
            messages.map((_, at) =>
              offsets[at] === undefined
                ? { status: 'rejected', reason: failure }
                : { status: 'fulfilled', value: offsets[at] },
            ),
          ),
        );
      return;
    }
    this.#waiting.push({ messages, checkedTo, options, outcomes: [], resolveRun });`,
      },
    ],
  },
  {
    name: 'a publish is acknowledged before its group commit is stored',
    seenIn: 'one producer, one topic',
    edits: [
      {
        file: APPEND_QUEUE,
        find: STORE,
        replace: `let next = this.log.nextOffset;
      for (const run of this.#waiting)
        run.resolveRun(run.messages.map(() => ({ status: 'fulfilled', value: next++ })));
      ${STORE}`,
      },
    ],
  },
  {
    name: 'every message of a partly failed group commit is acknowledged',
    edits: [
      {
        file: APPEND_QUEUE,
        find: "outcomes.push({ status: 'rejected', reason });",
        replace: "outcomes.push({ status: 'fulfilled', value: this.log.nextOffset }); void reason;",
      },
    ],
  },
  {
    name: 'the offsets returned by a group commit are shifted by one',
    seenIn: 'eight producers, three topics',
    edits: [{ file: APPEND_QUEUE, find: 'value: offset });', replace: 'value: offsets[index + 1] ?? offset });' }],
  },
  {
    name: 'ids are forgotten on restart',
    seenIn,
    edits: [
      {
        file: WINDOW,
        find: 'let next = await this.log.tailOffset(this.limits.maxCount, this.limits.maxBytes);',
        replace: 'let next = this.log.nextOffset;',
      },
    ],
  },
  {
    name: 'the id of a stored message is not remembered',
    seenIn,
    edits: [{ file: WINDOW, find: 'if (idFingerprint === undefined) return;', replace: 'return;' }],
  },
  {
    name: 'a duplicate of an in-flight message is stored again',
    seenIn,
    edits: [
      {
        file: TOPIC_QUEUE,
        find: 'if (others !== undefined) {',
        replace: 'if (others !== undefined && others.all.length < 0) {',
      },
    ],
  },
  {
    name: 'a duplicate within one batch is stored again',
    edits: [{ file: TOPIC_QUEUE, find: 'this.#enqueued.has(shortFingerprintOf(message)) ||', replace: '' }],
    insteadOfSweep: IN_BATCHES,
  },
  {
    name: 'a batch stores a duplicate of an in-flight single publish',
    edits: [{ file: TOPIC_QUEUE, find: 'this.#pending.has(message.id as string)', replace: 'false' }],
    insteadOfSweep: IN_BATCHES,
  },
  {
    name: 'a completed batch clears the in-flight ids of the next batch',
    edits: [{ file: TOPIC_QUEUE, find: 'withId.length === this.#enqueued.size', replace: 'true' }],
    insteadOfSweep: IN_BATCHES,
  },
  {
    name: 'an id waits for a different id with the same fingerprint',
    edits: [{ file: TOPIC_QUEUE, find: '?.id !== id)', replace: ' === undefined)' }],
    insteadOfSweep: IN_BATCHES,
  },
  {
    name: 'a duplicate is acknowledged while the first message is in flight',
    seenIn,
    edits: [{ file: TOPIC_QUEUE, find: 'others.all.push(waiting);', replace: 'resolve(this.log.nextOffset);' }],
  },
  {
    name: 'a duplicate gets the offset of the first message before that message is durable',
    seenIn,
    edits: [
      {
        file: APPEND_QUEUE,
        find: STORE,
        replace: `messages.forEach((message, index) => this.onStored(this.log.nextOffset + index, message));
      ${STORE}`,
      },
      {
        file: TOPIC_QUEUE,
        find: 'if (others !== undefined) {',
        replace: 'if (others !== undefined && others.all.length < 0) {',
      },
      {
        file: WINDOW,
        find: 'return content === undefined ? undefined : { offset, content };',
        replace: 'return { offset, content: content ?? Buffer.alloc(0) };',
      },
      {
        file: TOPIC_QUEUE,
        find: 'if (message.content.equals(copy.content)) {',
        replace: 'if (copy.content.length === 0 || message.content.equals(copy.content)) {',
      },
    ],
  },
  {
    name: 'an id is acknowledged although its first message failed',
    seenIn,
    edits: [
      {
        file: TOPIC_QUEUE,
        find: 'for (const { reject } of all) reject(failure);',
        replace: 'void failure; for (const { resolve } of all) resolve(this.log.nextOffset);',
      },
    ],
  },
  {
    name: 'a duplicate is stored again if the first copy cannot be read',
    seenIn,
    edits: [
      {
        file: TOPIC_QUEUE,
        find: 'await this.#window.firstCopy(offset, id);',
        replace: 'await this.#window.firstCopy(offset, id).catch(() => undefined);',
      },
    ],
  },
];

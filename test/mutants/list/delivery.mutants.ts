import type { Mutant } from '../mutant.js';

const DELIVERY = 'src/broker/dispatcher/topic-delivery.ts';
const SENDER = 'src/broker/dispatcher/sender.ts';
const SEND = 'const sent = await this.send(offset, suspect);';
const COMMIT = "await this.retrier.forever('the commit failed', () => this.store(nextOffset, outcome));";
const READ_CHECKPOINT =
  "await this.retrier.forever('cannot read or create the checkpoint', () => this.deps.claim.load());";
const COMMIT_ACKS = "if (acks > 0) await this.commit(next, 'delivered');";
const AFTER_FAILURE = 'return other === undefined ? undefined : await this.afterFailure(next, sent);';
const WRITE_DEAD_LETTER = 'writeDeadLetter(runtime.topicQueues, letter, occasion)';
const APPEND_DEAD_LETTER = `const kept = await ${WRITE_DEAD_LETTER};`;
const seenIn = 'dispatching';
const seenInBatches = 'dispatching in batches';

/** A worker gets the verdict, writes any dead letter, commits the checkpoint, and only then sends the next message. */
export const DELIVERY_MUTANTS: readonly Mutant[] = [
  {
    name: 'a message is committed before it is sent',
    seenIn,
    edits: [
      {
        file: DELIVERY,
        find: SEND,
        replace: `${COMMIT.replace('nextOffset, outcome', 'offset + 1, undefined')} ${SEND}`,
      },
      { file: DELIVERY, find: `    ${COMMIT}\n    if (outcome`, replace: '    if (outcome' },
    ],
  },
  {
    name: 'the next message is sent before the previous commit completes',
    seenIn,
    edits: [{ file: DELIVERY, find: COMMIT, replace: COMMIT.replace('await', 'void') }],
  },
  {
    name: 'a failed commit is not retried',
    seenIn,
    edits: [
      {
        file: DELIVERY,
        find: COMMIT,
        replace: 'await this.deps.claim.commit({ nextOffset }).catch(() => undefined);',
      },
    ],
  },
  {
    name: 'only every other message is committed',
    seenIn,
    edits: [{ file: DELIVERY, find: COMMIT, replace: `if (nextOffset % 2 === 0) ${COMMIT}` }],
  },
  {
    name: 'the next message is sent together with the current one',
    seenIn,
    edits: [
      {
        file: DELIVERY,
        find: SEND,
        replace: `if (offset + 1 < this.deps.topicQueue.nextOffset)
      await this.sender.send(offset + 1).catch(() => undefined);
    ${SEND}`,
      },
    ],
  },
  {
    name: 'a message with an invalid or missing response is treated as delivered',
    seenIn,
    edits: [
      {
        file: DELIVERY,
        find: AFTER_FAILURE,
        replace: `if (other?.kind === 'improper') return void (await this.commit(next + 1, 'delivered'));
    ${AFTER_FAILURE}`,
      },
    ],
  },
  {
    name: 'a message with a final NACK is treated as delivered',
    seenIn,
    edits: [
      {
        file: DELIVERY,
        find: 'await this.giveUp(offset, next);',
        replace: "await this.commit(offset + 1, 'delivered');",
      },
    ],
  },
  {
    name: 'a dead letter is written after the commit',
    seenIn,
    edits: [
      {
        file: DELIVERY,
        find: APPEND_DEAD_LETTER,
        replace: `await claim.commit({ nextOffset: offset + 1 }); ${APPEND_DEAD_LETTER}`,
      },
    ],
  },
  {
    name: 'the write of a dead letter is not awaited',
    seenIn,
    edits: [
      {
        file: DELIVERY,
        find: APPEND_DEAD_LETTER,
        replace: `void ${WRITE_DEAD_LETTER}.catch(() => undefined);
    const kept = 0;`,
      },
    ],
  },
  {
    name: 'a dead letter that cannot be written is dropped',
    seenIn,
    edits: [
      {
        file: DELIVERY,
        find: APPEND_DEAD_LETTER,
        replace: `const kept = await ${WRITE_DEAD_LETTER}.catch(() => 0);`,
      },
    ],
  },
  {
    name: 'an unreadable message is skipped',
    seenIn,
    edits: [
      {
        file: SENDER,
        find: 'const request = await this.buildRequest(offset, suspect !== undefined);',
        replace:
          "const request = await this.buildRequest(offset, false).catch(() => ({ offset, corruption: 'unread' }));",
      },
    ],
  },
  {
    name: 'an unreadable checkpoint is treated as the end of the topic',
    seenIn: seenInBatches,
    edits: [
      {
        file: DELIVERY,
        find: READ_CHECKPOINT,
        replace: 'await this.deps.claim.load().catch(() => this.deps.topicQueue);',
      },
    ],
  },
  {
    name: 'a dispatcher starts at offset 0 regardless of its checkpoint',
    seenIn,
    edits: [
      {
        file: DELIVERY,
        find: READ_CHECKPOINT,
        replace: READ_CHECKPOINT.replace('load()', 'load().then(() => ({ nextOffset: 0 }))'),
      },
    ],
  },
  {
    name: 'a new message does not wake the worker',
    seenIn,
    edits: [
      {
        file: 'src/broker/dispatcher/topic-worker.ts',
        find: 'topicQueue.onArrival(() => this.wake());',
        replace: 'topicQueue.onArrival(() => undefined);',
      },
    ],
  },
  {
    name: 'a batch commits one message more than its leading ACKs',
    seenIn: seenInBatches,
    edits: [
      {
        file: DELIVERY,
        find: COMMIT_ACKS,
        replace: COMMIT_ACKS.replace('next,', 'other === undefined ? next : next + 1,'),
      },
    ],
  },
  {
    name: 'a batch is committed before its response arrives',
    seenIn: seenInBatches,
    edits: [
      {
        file: SENDER,
        find: 'const { count } = request;',
        replace: `const { count } = request;
    if (count > 1) await this.deps.claim.commit({ nextOffset: offset + count });`,
      },
    ],
  },
  {
    name: 'the rest of a batch is skipped after a final NACK',
    seenIn: seenInBatches,
    edits: [
      {
        file: DELIVERY,
        find: AFTER_FAILURE,
        replace: `if (other?.kind === 'nack') {
      const wait = await this.afterFailure(next, sent);
      if (wait === undefined && sent.count > acks + 1) await this.commit(offset + sent.count, 'delivered');
      return wait;
    }
    ${AFTER_FAILURE}`,
      },
    ],
  },
  {
    name: 'a short batch response acknowledges the whole batch',
    seenIn: seenInBatches,
    edits: [
      {
        file: DELIVERY,
        find: 'const next = offset + acks;',
        replace: 'const next = offset + (other === undefined ? sent.count : acks);',
      },
    ],
  },
  {
    name: 'an invalid verdict in a batch response is treated as an ACK',
    seenIn: seenInBatches,
    edits: [
      {
        file: 'src/broker/dispatcher/verdict.ts',
        find:
          "if (verdict.kind === 'improper')\n" +
          '      return { acks, other: { ...verdict, reason: `status ${status}, ${verdict.reason}` } };',
        replace: '',
      },
    ],
  },
];

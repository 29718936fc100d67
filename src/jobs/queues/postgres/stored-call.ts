import { createHash, randomUUID } from 'node:crypto';
import { errorMessage } from '../../../foundation/core/index.js';
import {
  addOrStoreAsFailed,
  type CallId,
  checkAdd,
  completeBeforeAdd,
  onEmptyQueues,
  type Operation,
  type OperationName,
  OPERATIONS,
  type ClientLimits,
  type RetentionAges,
  type StoredNode,
  type Transaction,
} from '../model/index.js';
import { childrenLinkOf, linksOfJob } from './intake-links.js';
import type { JobDatabase } from './job-database.js';
import type { PartialState } from './partial-state.js';
import { keyOf } from './row.codec.js';

/** The index from which a call's token is derived. Its jobs' ids use the indexes from 0, so none equals the token. */
const TOKEN_INDEX = -1;

/** The column `call` of `job_intake`. All adds are stored as `addFlow`, which leaves out a job that it cannot add. */
export type StoredCall = readonly [
  token: string,
  name: OperationName,
  queue: string,
  args: readonly unknown[],
  callId?: Pick<CallId, 'client' | 'seq'> | undefined,
  /** By the database's clock. `job_add_dated` appends it. */
  addedAtUs?: number,
];

export interface GivenCall {
  readonly name: OperationName;
  readonly queue: string;
  readonly args: readonly unknown[];
  readonly limits: ClientLimits;
  readonly callId?: CallId | undefined;
}

export interface PreparedCall {
  readonly stored: StoredCall;
  /** The keys of its rows in `job_intake`: first those of its queues, and then its links. */
  readonly keys: readonly string[];
  /** The links that show which stored jobs get a child. */
  readonly parentLinks: readonly string[];
  readonly result: unknown;
}

/**
 * Prepares a call for `job_intake`. It will run after its caller has gone, who then cannot be told of a failure. So it
 * first runs here on empty queues, which checks its input and the limits.
 */
export function prepareCall({ name, queue, args, limits, callId }: GivenCall, database: JobDatabase): PreparedCall {
  const tx = onEmptyQueues(limits, database.jobCount, database.locks);
  // The repeat of a call must give its jobs the same ids.
  const newId = (index: number): string => (callId === undefined ? randomUUID() : uuidOf(callId, index));
  const token = newId(TOKEN_INDEX);
  if (name !== 'addJobs' && name !== 'addFlow') {
    const result = runOperation(tx, name, queue, args);
    return { stored: [token, name, queue, args], keys: [keyOf(queue)], parentLinks: [], result };
  }

  const { given, nodes, outsideParentOf, result } = checkAdd(tx, name, queue, args, newId);
  const parents = nodes.flatMap(({ job }) => outsideParentOf(job) ?? []);
  const links = given.flatMap((node) => linksOfJob(node.queue, { ...node.job, parent: outsideParentOf(node.job) }));
  const firstQueue = nodes[0]?.queue ?? queue;
  const queues = [firstQueue, ...nodes.map((node) => node.queue), ...parents.map((parent) => parent.queue)];
  const receipt = callId?.isRepeat === true ? { client: callId.client, seq: callId.seq } : undefined;
  return {
    stored: [token, 'addFlow', firstQueue, limits.ages === undefined ? [nodes] : [nodes, limits.ages], receipt],
    keys: [...new Set([...queues.map(keyOf), ...links])],
    parentLinks: parents.map((parent) => childrenLinkOf(parent.queue, parent.id)),
    result,
  };
}

/**
 * The rule that runs the call of a row in `job_intake`, and deletes the row.
 * @returns why a call other than an add has been dropped
 */
export function takeIn(tx: Transaction, state: PartialState, rowId: string, stored: StoredCall): string | undefined {
  const [, name, queue, args, callId, addedAtUs] = stored;
  const isTakenIn = state.ask('taken-in', queue, [rowId]).answer.value !== null;
  if (isTakenIn) return undefined;
  state.takenIn.push(rowId);
  if (callId && hasOutcome(state, queue, callId)) return undefined;
  if (name === 'addFlow') {
    const [nodes, ages] = args as [StoredNode[], RetentionAges?];
    if (addedAtUs !== undefined)
      for (const node of nodes) completeBeforeAdd(tx, tx.queue(node.queue), node.job, addedAtUs);
    addOrStoreAsFailed(tx, nodes, ages);
    return undefined;
  }

  const { changeSet } = tx;
  const changeCount = changeSet.changes.length;
  const eventCount = changeSet.events.length;
  const mark = state.mark();
  try {
    runOperation(tx, name, queue, args);
    return undefined;
  } catch (error) {
    changeSet.undo(state, changeCount, eventCount);
    state.undo(mark);
    return errorMessage(error);
  }
}

function runOperation(tx: Transaction, name: OperationName, queue: string, args: readonly unknown[]): unknown {
  const [operation] = OPERATIONS[name];
  return (operation as Operation)(tx, tx.queue(queue), ...args);
}

/** Whether the call has run already. The stored call may be a repeat, and an older broker may have run the original. */
function hasOutcome(state: PartialState, queue: string, { client, seq }: Pick<CallId, 'client' | 'seq'>): boolean {
  const receipt = state.ask('receipt', queue, [keyOf(client), seq]).answer.value;
  return receipt?.startsWith('["') === true;
}

/** A UUID of version 8, made of the digest's first 32 digits. */
function uuidOf({ client, seq }: CallId, index: number): string {
  const hex = createHash('sha256')
    .update(JSON.stringify([client, seq, index]))
    .digest('hex');
  return hex.replace(/^(.{8})(.{4}).(.{3}).(.{3})(.{12}).*/, '$1-$2-8$3-8$4-$5');
}

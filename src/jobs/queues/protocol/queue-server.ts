import { randomUUID } from 'node:crypto';
import { clearTimeout, setTimeout, WaitEnd } from '../../../foundation/common/async/index.js';
import { ErrorCode, MmmqError } from '../../../foundation/core/index.js';
import {
  DEFAULT_LIMITS,
  HEAP_BYTES_PER_TEXT_BYTE,
  heapBytesOfJson,
  HIGHEST_LIMITS,
  isRead,
  NoRoomError,
  type OperationName,
  type QueueAccess,
  type ClientLimits,
  type QueueLimits,
} from '../model/index.js';
import { allowancesOf, type AnyCall, heapBytesOfRequest, tooLargeForHeap, whenThereIsRoom } from './budgeted-calls.js';
import { REQUEST_MEMORY, Reservation } from './memory-budget.js';
import { Presence } from './presence.js';
import {
  AGAIN,
  type CallsRequest,
  DONE,
  FAILED,
  MAX_WAIT_MS,
  type Outcome,
  PROTOCOL_VERSION,
  RequestError,
  RESPONSE_START,
  STATUS,
  stringify,
  type WaitRequest,
  type WireCall,
  wireErrorOf,
} from './protocol.js';
import type { QueueResponse, RequestContext } from './queue-transport.port.js';
import { readRequest } from './request.reader.js';

const DEFAULT_MAX_REQUEST_BYTES = 384 * 1024 * 1024;
const DEFAULT_MAX_LONG_POLLS = 10_000;
/** Beyond this, the server forgets what its clients have begun. Each then sends at most one request again. */
const MAX_FOLLOWED_CLIENTS = 10_000;
/**
 * How long a worker's call waits here while the storage fails. Its client then sends it again, with its newer calls.
 */
const HOLD_MS = 1_000;
const HELD = new Error('the call has waited for the storage');
/** Once a response has this length, further reads get no result, and the client sends them again. */
const RESPONSE_LENGTH = Math.min(16 * 1024 * 1024, REQUEST_MEMORY.maxBytes / 12);
/** The heap that a response of that length takes. Beyond it, the texts of further calls are not even read. */
const PAGE_BYTES = RESPONSE_LENGTH * HEAP_BYTES_PER_TEXT_BYTE;

export interface QueueServerOptions {
  /** Caps the limits of all clients. By default, each client has its own. */
  readonly limits?: QueueLimits | undefined;
  /** Default 384 MiB. A small heap allows less. */
  readonly maxRequestBytes?: number | undefined;
  /** Default 10,000. */
  readonly maxLongPolls?: number | undefined;
  /**
   * Lets a request of adds follow one in flight. The queues must run the calls of different requests in the order of
   * their arrival. A `QueueStore` does, and PostgreSQL does not.
   */
  readonly takesMore?: boolean | undefined;
}

/** Serves the job protocol for one store, over any transport. See docs/internals/job-protocol.md. */
export class QueueServer {
  readonly #maxRequestBytes: number;
  readonly #start = `${RESPONSE_START}${PROTOCOL_VERSION},"server":"${randomUUID()}"`;
  readonly #presence: Presence;
  /** The long polls, each with its connection. */
  readonly #polls = new Map<WaitEnd, object | undefined>();
  readonly #holds = new Set<WaitEnd>();
  /** By client, the last call of the last request that has begun here. Empty without `takesMore`. */
  readonly #lastBegun = new Map<string, number | undefined>();
  #isClosed = false;

  /** @param queues a `QueueStore`, or what passes the options of each client on to one */
  constructor(
    private readonly queues: QueueAccess,
    private readonly options: QueueServerOptions = {},
  ) {
    this.#maxRequestBytes = options.maxRequestBytes ?? DEFAULT_MAX_REQUEST_BYTES;
    this.#presence = new Presence(queues);
  }

  /** Never rejects. After a status of 4xx, nothing has changed. */
  async handle(given: string | Buffer, context: RequestContext): Promise<QueueResponse> {
    const memory = context.memory ?? new Reservation();
    try {
      if (this.#isClosed) throw closedError();
      const body = typeof given === 'string' ? Buffer.from(given) : given;
      const refusal = this.refusalOf(body.length);
      if (refusal !== undefined) return refusal;
      const bytes = heapBytesOfRequest(body);
      if (!memory.tryUse(bytes)) await this.#admit(memory, bytes, context);
      const request = readRequest(body, context);
      const mayUse = context.mayUse ?? ((): boolean => true);
      if (request.kind === 'calls') return await this.#call(request, memory, context);
      if (request.kind === 'wait') {
        // The number of long polls has its own limit, so one keeps only the memory of its body.
        memory.set(body.length);
        await this.#wait(request, context);
      } else if (request.kind === 'presence') {
        const clients = request.clients.filter(({ queue }) => mayUse(queue));
        await this.#presence.update({ ...request, clients }, context.connection);
      } else {
        const clients = (await this.queues.clients()).filter(({ queue }) => mayUse(queue));
        return this.#response(STATUS.ok, `,"clients":${JSON.stringify(clients)}`);
      }
      return this.#response(STATUS.ok, '');
    } catch (error) {
      return this.#failure(error);
    } finally {
      if (context.memory === undefined) memory.release();
    }
  }

  /** The response to a request of this many bytes, if it need not be read. */
  refusalOf(length: number): QueueResponse | undefined {
    const heapBytes = length * HEAP_BYTES_PER_TEXT_BYTE;
    if (heapBytes > REQUEST_MEMORY.maxBytes) return this.#failure(tooLargeForHeap(length, heapBytes));
    if (length <= this.#maxRequestBytes) return undefined;
    const limit = this.#maxRequestBytes;
    const message = `the request is larger than the server's limit of ${limit} bytes; use smaller bulks`;
    return this.#failure(new RequestError(STATUS.tooLarge, message));
  }

  /** Ends the connection's long polls and unlists its clients. Their locks stay, because they may connect again. */
  onGone(connection: object): void {
    for (const [poll, owner] of this.#polls) if (owner === connection) poll.end();
    this.#presence.onGone(connection);
  }

  /** Ends all waits. Later requests get 503, which clients repeat. Call it before the store closes. */
  close(): void {
    this.#isClosed = true;
    for (const wait of [...this.#polls.keys(), ...this.#holds]) wait.end();
    this.#presence.clear();
  }

  async #admit(memory: Reservation, bytes: number, { signal }: RequestContext): Promise<void> {
    const isAdmitted = (await memory.reserve(bytes, signal)) && memory.tryUse(bytes);
    if (this.#isClosed) throw closedError();
    if (isAdmitted) return;
    const { message, code } = new NoRoomError(bytes, memory.maxBytes);
    throw new RequestError(STATUS.tooManyRequests, message, undefined, code);
  }

  async #call(request: CallsRequest, memory: Reservation, context: RequestContext): Promise<QueueResponse> {
    const { client, calls, isWorker, isRepeat, follows } = request;
    if (follows !== undefined && this.#lastBegun.get(client) !== follows[1])
      return this.#responseWith(
        STATUS.ok,
        calls.map(() => `[${AGAIN}]`),
      );
    context.admit?.(newJobsOf(request));
    this.#noteBegun(request);
    const hold = new WaitEnd(HELD);
    let timer: NodeJS.Timeout | undefined;
    let storageError: Error | undefined;
    const onError = (error: Error): void => {
      storageError = error;
      timer ??= setTimeout(() => hold.end(), HOLD_MS);
    };
    const firstSeq = calls[0]?.[0] ?? 0;
    // The request in flight may be repeated, so its receipts must stay.
    const floor = follows?.[0] ?? firstSeq;
    let seq = firstSeq;
    const newCall = (): AnyCall =>
      this.queues.client({
        limits: this.#limitsOf(request),
        storageRetry: isWorker ? { signal: hold, onError } : undefined,
        isRemote: context.isLocal !== true,
        callId: () => ({ client, seq, floor, isRepeat }),
        allowance: allowancesOf(memory, PAGE_BYTES),
        mayUse: context.mayUse,
      }) as AnyCall;

    const call = newCall();
    this.#holds.add(hold);
    const settled = await Promise.allSettled(
      calls.map(async ([number, name, queue, args]) => {
        // The store calls `callId` synchronously, so it reads this `seq` before the next call changes it.
        seq = number;
        return call(name, queue, ...args);
      }),
    );
    // If every call lacks memory, the client would immediately send the same request again. So the server waits here
    // for the memory of the first call.
    if (settled.length > 0 && settled.every(lacksRoom)) {
      const { reason } = settled[0] as { reason: NoRoomError };
      const [, name, queue, args] = calls[0] as WireCall;
      // The request's own arguments may hold the memory that the first call needs, as when a worker sends a large
      // result and takes a large job. So all are dropped but those of the first call. Its own go too if it has claimed
      // a job, because it then does not run again.
      const finished = calls.slice(reason.claimed === undefined ? 1 : 0);
      for (const [, , , unneeded] of finished) (unneeded as unknown[]).length = 0;
      memory.set(heapBytesOfJson(Buffer.from(stringify(args))));
      seq = firstSeq;
      const result = whenThereIsRoom(reason, [name, queue, args], newCall, memory, context.signal);
      const [first] = await Promise.allSettled([result]);
      settled[0] = first;
    }
    this.#holds.delete(hold);
    clearTimeout(timer);

    let status: number = STATUS.ok;
    let responseLength = 0;
    const outcomes = settled.map((result, index) => {
      const isLate = responseLength > RESPONSE_LENGTH && isRead(calls[index]?.[1] as OperationName);
      if (isLate || lacksRoom(result)) return `[${AGAIN}]`;
      let outcome: Outcome;
      if (result.status === 'fulfilled') outcome = result.value === undefined ? [DONE] : [DONE, result.value];
      else if (result.reason !== HELD) outcome = this.#outcomeOf(result.reason);
      else {
        status = STATUS.unavailable;
        outcome = [AGAIN, wireErrorOf(storageError ?? closedError())];
      }
      const text = textOf(outcome);
      responseLength += text.length;
      return text;
    });
    return this.#responseWith(status, outcomes);
  }

  #noteBegun({ client, calls, isWorker }: CallsRequest): void {
    if (this.options.takesMore !== true || isWorker) return;
    if (this.#lastBegun.size >= MAX_FOLLOWED_CLIENTS) this.#lastBegun.clear();
    this.#lastBegun.set(client, calls.at(-1)?.[0]);
  }

  #responseWith(status: number, outcomes: readonly string[]): QueueResponse {
    const offer = this.options.takesMore === true ? ',"takesMore":true' : '';
    return this.#response(status, `${offer},"outcomes":[${outcomes.join()}]`);
  }

  /** @throws if the store has closed. The client repeats the whole request, for the next store. */
  #outcomeOf(error: unknown): Outcome {
    const wire = wireErrorOf(error);
    if (wire.code === ErrorCode.CLOSED) throw error;
    const isCapped =
      wire.code === ErrorCode.QUEUE_LIMIT && !(error instanceof NoRoomError) && this.options.limits !== undefined;
    return [FAILED, isCapped ? { ...wire, message: `${wire.message} (the broker's own limits apply too)` } : wire];
  }

  #limitsOf({ limits }: CallsRequest): ClientLimits {
    const caps = this.options.limits ?? HIGHEST_LIMITS;
    const capped = { ...(this.options.limits ?? DEFAULT_LIMITS) };
    for (const name of Object.keys(capped) as (keyof QueueLimits)[])
      capped[name] = Math.min(limits[name] ?? capped[name], caps[name]);
    return { ...capped, ages: limits.ages };
  }

  async #wait({ queue, after, timeoutMs }: WaitRequest, { signal, connection }: RequestContext): Promise<void> {
    const { maxLongPolls = DEFAULT_MAX_LONG_POLLS } = this.options;
    if (this.#polls.size >= maxLongPolls)
      throw new RequestError(
        STATUS.tooManyRequests,
        `the server has its maximum of ${maxLongPolls} waiting requests; retry later`,
      );
    if (signal.aborted) return;
    const poll = new WaitEnd();
    const end = (): void => poll.end();
    const ms = Math.min(timeoutMs, MAX_WAIT_MS);
    signal.addEventListener('abort', end);
    this.#polls.set(poll, connection);
    try {
      await (after === undefined
        ? this.queues.waitForWork(queue, ms, poll)
        : this.queues.waitForEvents(queue, after, ms, poll));
    } finally {
      signal.removeEventListener('abort', end);
      this.#polls.delete(poll);
    }
  }

  #failure(error: unknown): QueueResponse {
    const { status, rejected } =
      error instanceof RequestError ? error : { status: STATUS.unavailable, rejected: undefined };
    const object = JSON.stringify({ status, error: wireErrorOf(error), rejected });
    const fields = object.slice('{'.length, -'}'.length);
    return this.#response(status, `,${fields}`);
  }

  #response(status: number, fields: string): QueueResponse {
    return { status, body: `${this.#start}${fields}}` };
  }
}

/** The client sends such a call again. If it has claimed a job, its receipt gives it the same one. */
function lacksRoom(result: PromiseSettledResult<unknown>): boolean {
  return result.status === 'rejected' && result.reason instanceof NoRoomError && !result.reason.isFinal;
}

function newJobsOf({ calls }: CallsRequest): number {
  let count = 0;
  for (const [, name, , [jobs]] of calls)
    if (name === 'addJobs' || name === 'addFlow' || name === 'addOnce') count += (jobs as unknown[]).length;
  return count;
}

function textOf(outcome: Outcome): string {
  try {
    return stringify(outcome);
  } catch (error) {
    return stringify([FAILED, wireErrorOf(error)]);
  }
}

function closedError(): MmmqError {
  return new MmmqError(ErrorCode.CLOSED, 'the server of the job queues is stopping');
}

import { errorMessage } from '../../../foundation/core/index.js';
import {
  type ConnectedClient,
  DEFAULT_LIMITS,
  type OperationName,
  OPERATIONS,
  type ClientLimits,
} from '../model/index.js';
import { ARGUMENT_CHECKS, eventId, jobFilter, queueName, queuesOf } from './argument-checks.js';
import {
  anything,
  type Check,
  finite,
  flag,
  listOf,
  Mismatch,
  natural,
  numberIn,
  oneOf,
  optional,
  pick,
  text,
  textWhere,
  tupleOf,
} from './checks.js';
import {
  type CallsRequest,
  forbidden,
  MAX_CALLS,
  parse,
  type PresenceRequest,
  PROTOCOL_VERSION,
  RequestError,
  shown,
  STATUS,
  type WaitRequest,
  type WireCall,
  type WireError,
  wireErrorOf,
  type WireRequest,
} from './protocol.js';
import type { RequestContext } from './queue-transport.port.js';

const LABEL_MAX_LENGTH = 500;
const MAX_CLIENTS_PER_PROCESS = 50_000;

const uniqueId = textWhere((id) => /^[\w-]{8,64}$/.test(id), 'must be 8 to 64 letters, digits, hyphens or underscores');
/** A label is only shown, so a long one is truncated. */
const label: Check<string> = (value) => text(value).slice(0, LABEL_MAX_LENGTH);
const limits = pick<Record<string, unknown>>({
  ...Object.fromEntries(Object.keys(DEFAULT_LIMITS).map((name) => [name, optional(numberIn(1, Infinity))])),
  ages: optional(pick({ completed: optional(natural), failed: optional(natural) })),
}) as Check<Partial<ClientLimits>>;
const client = pick<ConnectedClient>({
  id: natural,
  address: label,
  queue: label,
  name: label,
  isWorker: flag,
  connectedAtMs: finite,
});

const kind = pick({ kind: oneOf(['calls', 'more', 'wait', 'presence', 'clients']) });
const follows = pick({ follows: tupleOf<[number, number]>(natural, natural) });
const REQUESTS = {
  calls: pick<Omit<CallsRequest, 'follows'>>({
    kind: () => 'calls',
    client: uniqueId,
    isWorker: flag,
    isRepeat: flag,
    limits: (value) => optional(limits)(value) ?? {},
    calls: listOf(tupleOf<WireCall>(natural, text, text, listOf(anything)), MAX_CALLS),
  }),
  more: (value: unknown): CallsRequest => ({ ...REQUESTS.calls(value), ...follows(value) }),
  wait: pick<WaitRequest>({
    kind: () => 'wait',
    queue: queueName,
    after: optional(eventId),
    timeoutMs: numberIn(0, Infinity),
  }),
  presence: pick<PresenceRequest>({
    kind: () => 'presence',
    process: uniqueId,
    revision: natural,
    clients: listOf(client, MAX_CLIENTS_PER_PROCESS),
  }),
  clients: (): WireRequest => ({ kind: 'clients' }),
};

const ARGUMENTS = new Map(
  Object.entries(ARGUMENT_CHECKS).map(([name, checks]) => [
    name,
    tupleOf<unknown[]>(...(checks as readonly Check<unknown>[])),
  ]),
);

/** @throws {RequestError} unless the whole request is valid and allowed */
export function readRequest(body: Buffer, context: RequestContext): WireRequest {
  const given = checked('the request is not valid JSON', (value) => parse(String(value)), body);
  assertVersion((given as { protocol?: unknown } | null | undefined)?.protocol);
  const request = checked<WireRequest>('request', (value) => REQUESTS[kind(value).kind](value), given);
  if (request.kind === 'wait' && context.mayUse?.(request.queue) === false) throw forbidden(request.queue);
  return request.kind === 'calls' ? { ...request, calls: readCalls(request.calls, context) } : request;
}

function assertVersion(version: unknown): void {
  if (version === PROTOCOL_VERSION) return;
  if (typeof version !== 'number')
    throw new RequestError(STATUS.badRequest, 'the request must be an object with the field protocol');
  const side = version > PROTOCOL_VERSION ? 'server' : 'client';
  throw new RequestError(
    STATUS.badRequest,
    `the client uses version ${version} of the job protocol, and the server version ${PROTOCOL_VERSION}; ` +
      `upgrade mmmq on the ${side}`,
  );
}

/** Names every bad call, so that the client can send the others again. */
function readCalls(calls: readonly WireCall[], context: RequestContext): WireCall[] {
  const isOutOfOrder = calls.some(([seq], index) => seq <= (calls[index - 1]?.[0] ?? -1));
  if (isOutOfOrder) throw new RequestError(STATUS.badRequest, 'request.calls must have increasing numbers');
  const rejected: [number, WireError][] = [];
  let first: RequestError | undefined;
  const valid = calls.map((call, index) => {
    try {
      return readCall(call, context);
    } catch (error) {
      if (!(error instanceof RequestError)) throw error;
      first ??= error;
      rejected.push([index, wireErrorOf(error)]);
      return call;
    }
  });
  if (first !== undefined) throw new RequestError(first.status, first.message, rejected);
  return valid;
}

function readCall(call: WireCall, { mayUse, isLocal, isSameUser }: RequestContext): WireCall {
  const [seq, name, queue, given] = call;
  const check = ARGUMENTS.get(name);
  if (check === undefined) {
    if (!Object.hasOwn(OPERATIONS, name))
      throw new RequestError(
        STATUS.badRequest,
        `the server does not know the operation ${shown(name)}; upgrade mmmq on the server`,
      );
    // A newer client's filter may have an unknown field. Ignoring it would select more jobs, so it is rejected.
    if (isSameUser === true && name === 'selectJobs') checked('the filter of selectJobs', jobFilter, given[0]);
    if (isLocal === true || isSameUser === true) return call;
    throw new RequestError(STATUS.forbidden, `only the process that stores the queues can run the operation ${name}`);
  }
  checked(`the queue of ${name}`, queueName, queue);
  const args = checked(`${name}: arguments`, check, given);
  const denied = mayUse && queuesOf(name as OperationName, queue, args).find((each) => !mayUse(each));
  if (denied !== undefined) throw forbidden(denied);
  return [seq, name, queue, args];
}

function checked<Value>(what: string, check: Check<Value>, value: unknown): Value {
  try {
    return check(value);
  } catch (error) {
    const place = error instanceof Mismatch ? `${what}${error.path}` : `${what}:`;
    throw new RequestError(STATUS.badRequest, `${place} ${errorMessage(error)}`);
  }
}

import type { Json } from './fixture.js';
import { FROZEN_AT } from './job-calls.mjs';

/** The texts of a request of the job protocol and of its response. */
export interface Recorded {
  readonly request: string;
  readonly response: string;
}

interface Request extends Json {
  readonly kind: string;
  readonly calls?: [seq: number, ...call: unknown[]][];
}

/** What must stay in a response. A server chooses its own id, the ids of events and the words of an error. */
export function essenceOf(response: string): Json {
  const withoutEventIds = response.replaceAll(new RegExp(`\\[${FROZEN_AT},\\d+(?=,"event"|\\])`, 'g'), '["id"');
  const chosen = new Set(['server', 'message']);
  return JSON.parse(withoutEventIds, (key, value) => (chosen.has(key) ? typeof value : value)) as Json;
}

/** The release rejects a field that it does not know. Ids, and the limits of a heap, differ between runs. */
function fieldsOf(request: Request): string[] {
  return Object.entries(request).flatMap(([name, value]) => {
    const inner = name === 'limits' ? [value as Json] : name === 'clients' ? (value as Json[]) : [];
    const field = ['protocol', 'kind'].includes(name) ? `${name}=${String(value)}` : name;
    return [field, ...inner.flatMap((each) => Object.keys(each))].map((each) => `${request.kind}: ${each}`);
  });
}

const parsed = ({ request, response }: Recorded) => ({
  request: JSON.parse(request) as Request,
  response: JSON.parse(response) as { outcomes?: unknown[] },
});

/** A worker tries this operation of 0.6.0 by itself, and must go on when an older server rejects it. */
const OPTIONAL_OPERATION = 'listRetained';

/** Every release drops a limit that it does not know. This one of 0.8.0 concerns nothing that a release does. */
const IGNORED_FIELD = 'calls: ages';

/** A release runs no call of a request with an unknown operation, and names the calls that are at fault. */
function rejectionOf({ calls = [] }: Request) {
  const error = { code: 'MMMQ_INVALID_VALUE', message: 'the server does not know the operation' };
  const rejected = calls.flatMap(([, name], index) => (name === OPTIONAL_OPERATION ? [[index, error]] : []));
  return rejected.length === 0 ? undefined : { status: 400, error, rejected, outcomes: undefined };
}

/**
 * Responds to today's client as a release did. `unknown` collects the calls and fields that the release's client has
 * not sent, and `unsent` keeps the calls that today's has not.
 * @param others more requests whose fields the release knows
 */
export function recordedServer(exchanges: readonly Recorded[], others: readonly Recorded[]) {
  const recorded = exchanges.map(parsed);
  const knownFields = new Set([...recorded, ...others.map(parsed)].flatMap(({ request }) => fieldsOf(request)));
  const unsent = recorded.flatMap(({ request: { calls = [] }, response }) =>
    calls.map(([, ...call], index) => ({ call: JSON.stringify(call, sorted), outcome: response.outcomes?.[index] })),
  );
  const unknown: string[] = [];
  const respond = (body: string): string => {
    const request = JSON.parse(body) as Request;
    unknown.push(...fieldsOf(request).filter((field) => !knownFields.has(field) && field !== IGNORED_FIELD));
    const rejection = rejectionOf(request);
    if (rejection !== undefined) return JSON.stringify({ ...recorded[0]?.response, ...rejection });
    // How calls are grouped into requests depends on timing, so each is looked up alone.
    const outcomes = request.calls?.map(([, ...call]) => {
      const index = unsent.findIndex((each) => each.call === JSON.stringify(call, sorted));
      if (index !== -1) return unsent.splice(index, 1)[0]?.outcome;
      unknown.push(JSON.stringify(call));
      return [1, { message: `the release did not send ${JSON.stringify(call)}` }];
    });
    return JSON.stringify({ ...recorded[0]?.response, outcomes });
  };
  return { respond, unknown, unsent };
}

/** For `JSON.stringify`: the order of an object's fields has no meaning. */
function sorted(_key: string, value: unknown): unknown {
  if (typeof value !== 'object' || value === null || Array.isArray(value)) return value;
  return Object.fromEntries(Object.entries(value).toSorted(([a], [b]) => a.localeCompare(b)));
}

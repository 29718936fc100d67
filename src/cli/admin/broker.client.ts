import type { Dispatcher } from 'undici';
import { API_HEADER, MAX_PAGE_LIMIT, type Page } from '../../foundation/admin-api/index.js';
import {
  hideCredentialsInError,
  tolerateContinue,
  toleratePaddedLength,
  USER_AGENT,
} from '../../foundation/common/http-client/index.js';
import { parseJson } from '../../foundation/common/json/index.js';
import type { Address } from './address.js';
import { CommandError } from './command.error.js';
import { connectionError, type Response, responseError } from './response.errors.js';

export type Query = Readonly<Record<string, string | number | boolean | undefined>>;
type Method = 'GET' | 'POST' | 'PUT' | 'DELETE';

export interface RequestOptions {
  readonly query?: Query;
  /** A buffer is sent as it is, and anything else as JSON. */
  readonly body?: object;
  readonly headers?: Readonly<Record<string, string>>;
  readonly signal?: AbortSignal | undefined;
}

/** A read fails sooner than an action, which may wait for deliveries or for the disk. */
const READ_TIMEOUT_MS = 60_000;
const ACTION_TIMEOUT_MS = 600_000;
const FIRST_ERROR_STATUS = 400;

/** Calls one port of a broker. It never follows a redirect, so the token goes only to the given address. */
export class BrokerClient {
  private constructor(
    private readonly address: Address,
    private readonly agent: Dispatcher,
  ) {}

  static async of(address: Address): Promise<BrokerClient> {
    const undici = await import('undici');
    const connect = undici.buildConnector({ allowH2: false, ...(address.ca !== undefined && { ca: address.ca }) });
    const agent = new undici.Agent({
      allowH2: false,
      connect: (options, callback) =>
        connect(options, (...outcome) => {
          if (outcome[0] === null) tolerateContinue(outcome[1]);
          callback(...outcome);
        }),
    });
    return new BrokerClient(address, agent.compose(toleratePaddedLength));
  }

  get<T>(path: string, query: Query = {}, signal?: AbortSignal): Promise<T> {
    return this.call('GET', path, { query, signal });
  }

  post<T>(path: string, body: object = {}): Promise<T> {
    return this.call('POST', path, { body });
  }

  /** Reads a list to its end. */
  async *pages<Item>(path: string, query: Query): AsyncGenerator<readonly Item[]> {
    let cursor: string | null | undefined;
    while (cursor !== null) {
      const page: Page<Item> = await this.get(path, { ...query, limit: MAX_PAGE_LIMIT, cursor });
      yield page.items;
      cursor = page.next;
    }
  }

  /** @throws {CommandError} unless the request succeeds */
  async call<T>(method: Method, path: string, options: RequestOptions = {}): Promise<T> {
    return (await this.succeed(method, path, options)).body as T;
  }

  /** Like {@link call}, with the whole response. */
  async succeed(method: Method, path: string, options: RequestOptions): Promise<Response> {
    const response = await this.send(method, path, options);
    const { status, body } = response;
    const isExpected = status === 204 ? method === 'DELETE' : status < 300 && typeof body === 'object' && body !== null;
    const isOtherServer = this.address.port.path !== '' && response.headers[API_HEADER] === undefined;
    if (!isExpected || isOtherServer) throw this.errorOf(response);
    return response;
  }

  /** @throws {CommandError} if there is no response */
  async send(method: Method, path: string, { query = {}, body, headers, signal }: RequestOptions): Promise<Response> {
    const { url, port, token, login } = this.address;
    const authorization = token === undefined ? login : `Bearer ${token}`;
    const target = new URL(`${url}${port.path}/${path}`);
    for (const [name, value] of Object.entries(query))
      if (value !== undefined) target.searchParams.set(name, String(value));
    try {
      const response = await this.agent.request({
        origin: target.origin,
        path: target.pathname + target.search,
        method,
        headers: {
          'user-agent': USER_AGENT,
          ...(body !== undefined && { 'content-type': 'application/json' }),
          ...(authorization !== undefined && { authorization }),
          ...headers,
        },
        body: body === undefined || Buffer.isBuffer(body) ? (body ?? null) : JSON.stringify(body),
        headersTimeout: method === 'GET' ? READ_TIMEOUT_MS : ACTION_TIMEOUT_MS,
        bodyTimeout: READ_TIMEOUT_MS,
        signal: signal ?? null,
      });
      const status = response.statusCode;
      const json = parseJson(await response.body.text());
      const shown = status < FIRST_ERROR_STATUS ? json : hideCredentialsInError(json, authorization);
      return { status, headers: response.headers, body: shown };
    } catch (error) {
      throw connectionError(error, this.address);
    }
  }

  errorOf(response: Response): CommandError {
    return responseError(response, this.address);
  }

  close(): Promise<void> {
    return this.agent.destroy();
  }
}

/** A template tag that makes each value one segment of a path. */
export function route(parts: TemplateStringsArray, ...values: readonly (string | number)[]): string {
  const segments = values.map((value) => {
    // A URL drops these segments, so the request would reach another route.
    if (/^\.{0,2}$/.test(String(value))) throw new CommandError(`"${value}" is not a valid name`);
    return encodeURIComponent(value);
  });
  return String.raw(parts, ...segments);
}

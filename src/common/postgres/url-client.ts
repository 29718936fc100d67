import type { Duplex } from 'node:stream';
import type { Client, ClientConfig } from 'pg';
import { ignoredSchemaWarning, withoutFinalLineBreak } from '../../core/index.js';
import { loadPg } from './pg.loader.js';

export type ClientClass = new (config?: ClientConfig) => Client;

/** What `pg` uses to negotiate TLS. */
interface Negotiation {
  ssl: unknown;
  readonly stream: Duplex;
  requestSsl(): void;
  attachListeners(stream: Duplex): void;
  emit(event: 'sslconnect'): void;
}

const OPTIONAL_TLS: ReadonlySet<unknown> = new Set(['prefer', 'allow']);
/** With one of these in the URL, `pg` does not read `PGSSLMODE`. */
const TLS_PARAMETERS = ['ssl', 'sslcert', 'sslkey', 'sslrootcert'];
const NO_TLS = 'N';

/**
 * A `pg` client that also accepts what `psql` does: a final line break, `sslrootcert=system`, and `sslmode=prefer` for
 * a server without TLS.
 * @param requiresTls keeps `prefer` from falling back to plaintext
 */
export function urlClientClass(requiresTls: boolean = false): ClientClass {
  return class UrlClient extends loadPg().Client {
    constructor(config: ClientConfig = {}) {
      const connectionString = withSystemAuthorities(withoutFinalLineBreak(config.connectionString ?? ''));
      super({ ...config, connectionString });
      if (!requiresTls && OPTIONAL_TLS.has(sslModeOf(connectionString))) allowPlaintext(this);
    }
  };
}

/** For commands and migrations, which have no logger. */
export function warnOfIgnoredSchema(connectionString: string | undefined, schema: string): void {
  const warning = ignoredSchemaWarning(connectionString ?? '', schema, '--schema (in code: the argument schema)');
  if (warning !== undefined) process.emitWarning(warning);
}

/** `pg` would read a file named `system`. As in `psql`, it means `verify-full` with the default authorities. */
function withSystemAuthorities(url: string): string {
  if (parametersOf(url)['sslrootcert'] !== 'system') return url;
  const start = url.indexOf('?') + 1;
  const others = url
    .slice(start)
    .split('&')
    .filter((parameter) => !/^ssl(?:rootcert|mode)=/.test(parameter));
  return url.slice(0, start) + ['sslmode=verify-full', ...others].join('&');
}

function sslModeOf(url: string): string | undefined {
  const parameters = parametersOf(url);
  return parameters['sslmode'] || (TLS_PARAMETERS.some((name) => parameters[name]) ? '' : process.env['PGSSLMODE']);
}

/** Of a repeated parameter, the last counts. */
function parametersOf(url: string): Readonly<Record<string, string>> {
  return Object.fromEntries(new URLSearchParams(/\?(.*)/.exec(url)?.[1]));
}

/** `pg` gives up if the server declines TLS. The protocol lets a client continue on the same connection. */
function allowPlaintext(client: Client): void {
  const connection = client.connection as unknown as Negotiation;
  const requestSsl = connection.requestSsl.bind(connection);
  connection.requestSsl = (): void => {
    const { stream } = connection;
    const [onResponse] = stream.listeners('data') as ((response: Buffer) => void)[];
    stream.removeAllListeners('data').once('data', (response: Buffer) => {
      if (response.toString() !== NO_TLS) return onResponse?.(response);
      client.ssl = connection.ssl = false;
      connection.attachListeners(stream);
      // The client sends its startup message on this event.
      connection.emit('sslconnect');
    });
    requestSsl();
  };
}

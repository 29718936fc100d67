import { createHash, randomBytes } from 'node:crypto';
import { startBroker, type DispatcherSettings } from './broker.js';
import type { ServerProcess } from './server-process.js';
import type { Workbench } from './workbench.js';

const ADMIN_URL = /the console is at (\S+)\/console\//;

/** A broker with the admin port, and with a token that every request needs. */
export interface OperatedBroker {
  readonly server: ServerProcess;
  /** The value of the `authorization` header. */
  readonly authorization: string;
  /** Returns the body of a route of the admin port. Fails if the status is not 200. */
  readonly get: (path: string) => Promise<string>;
}

/** @param broker the settings below `mmmq.broker` */
export async function startOperatedBroker(
  bench: Workbench,
  dataDir: string,
  dispatchers: readonly DispatcherSettings[],
  broker: object,
): Promise<OperatedBroker> {
  const token = `mmmq_${randomBytes(32).toString('base64url')}`;
  const sha256 = createHash('sha256').update(token).digest('hex');
  const server = await startBroker(bench, dataDir, dispatchers, {
    broker,
    admin: { port: 0 },
    auth: { tokens: [{ name: 'bench', sha256, scopes: ['publish:bench.**', 'read'] }] },
  });
  const adminUrl = adminUrlOf(server);
  const authorization = `Bearer ${token}`;
  return { server, authorization, get: (path) => bodyOf(`${adminUrl}${path}`, { headers: { authorization } }) };
}

export function adminUrlOf({ startOutput }: ServerProcess): string {
  const url = ADMIN_URL.exec(startOutput)?.[1];
  if (url === undefined) throw new Error(`the broker did not print its admin port: ${startOutput}`);
  return url;
}

/** Makes a request and returns the response's body. Fails if the status is not 200. */
export async function bodyOf(url: string, request: RequestInit): Promise<string> {
  const response = await fetch(url, request);
  const body = await response.text();
  if (response.status !== 200) throw new Error(`${url} failed with status ${response.status}: ${body}`);
  return body;
}

/** Sums the series of one metric in a scrape. */
export function metricOf(scrape: string, name: string): number {
  const values = [...scrape.matchAll(new RegExp(`^${name}(?:\\{.*\\})? (\\S+)$`, 'gm'))];
  if (values.length === 0) throw new Error(`the scrape has no metric ${name}`);
  return values.reduce((sum, [, value]) => sum + Number(value), 0);
}

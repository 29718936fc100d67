import type { IncomingHttpHeaders } from 'node:http';
import { OperationError } from '../../../core/index.js';

const LOOPBACK_HOST = /^(?:localhost|127(?:\.\d{1,3}){3}|\[::1\])(?::\d+)?$/i;

/**
 * Rejects a request that a page of another origin made. The browser would add the operator's cookies and network
 * position to it. `Sec-Fetch-Site` comes first, because a proxy may rewrite `Host`.
 */
export function assertSameOrigin({ origin, host, 'sec-fetch-site': site }: IncomingHttpHeaders): void {
  const isSame =
    site === undefined ? origin === undefined || hostOf(origin) === host?.toLowerCase() : site === 'same-origin';
  // `none` is an address that the user typed.
  if (isSame || site === 'none') return;
  throw new OperationError(403, 'a web page on another origin must not call the admin API', 'origin');
}

/** Without authentication, a page could otherwise point its own domain at 127.0.0.1 and become the same origin. */
export function assertLoopbackHost({ host = '' }: IncomingHttpHeaders): void {
  if (LOOPBACK_HOST.test(host)) return;
  throw new OperationError(
    403,
    'without mmmq.auth, the admin port accepts only a loopback Host such as localhost',
    'host',
  );
}

function hostOf(origin: string): string | null {
  return URL.canParse(origin) ? new URL(origin).host : null;
}

import { request } from 'node:http';
import { connect, isIPv6, type LookupFunction, type Socket } from 'node:net';
import { createSecureContext } from 'node:tls';
import type { buildConnector } from 'undici';
import { withUserAgent } from '../../../foundation/common/http-client/index.js';
import { requireUndici } from '../../../foundation/common/packaging/index.js';
import type { HttpProxy, Route } from '../../settings/index.js';
import { PROXY_STATUS } from './failure.js';

/**
 * Opens connections over a route. It has no timeout, because the attempt has its own.
 * @param lookup resolves the consumer's name, unless a proxy does
 */
export function connectorOf({ ca, proxy }: Route, lookup?: LookupFunction): buildConnector.connector {
  const trust = ca === undefined ? {} : { secureContext: createSecureContext({ ca }) };
  const direct = requireUndici().buildConnector({ timeout: 0, allowH2: false, ...trust, ...(lookup && { lookup }) });
  return proxy === undefined ? direct : tunnelThrough(proxy, direct);
}

/** TLS runs inside a CONNECT tunnel, so the proxy sees no message. Like undici's connector, it returns its socket. */
function tunnelThrough({ host, port, authorization }: HttpProxy, secure: buildConnector.connector) {
  return (options: buildConnector.Options, callback: buildConnector.Callback): Socket => {
    const { hostname } = options;
    const authority = `${isIPv6(hostname) ? `[${hostname}]` : hostname}:${options.port || 443}`;
    const headers = { host: authority, ...(authorization !== undefined && { 'proxy-authorization': authorization }) };
    const socket = connect({ host, port, noDelay: true });
    request({ method: 'CONNECT', path: authority, headers: withUserAgent(headers), createConnection: () => socket })
      .on('error', (error) => callback(error, null))
      .on('connect', ({ statusCode = 0 }) => {
        // The request no longer listens, and an error without a listener would crash the process.
        socket.on('error', () => undefined);
        if (statusCode >= 200 && statusCode <= 299) return void secure({ ...options, httpSocket: socket }, callback);
        socket.destroy();
        callback(Object.assign(new Error('no tunnel'), { code: `${PROXY_STATUS}${statusCode}` }), null);
      })
      .end();
    return socket;
  };
}

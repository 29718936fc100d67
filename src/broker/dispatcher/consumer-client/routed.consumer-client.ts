import type { LookupFunction } from 'node:net';
import type { Route } from '../../settings/index.js';
import { connectorOf } from './connector.js';
import { UndiciConsumerClient } from './undici.consumer-client.js';

/** The default client, with a dispatcher's own certificate authority, proxy or name lookup, if it has one. */
export class RoutedConsumerClient extends UndiciConsumerClient {
  constructor(route: Route, lookup?: LookupFunction) {
    super();
    if ((route.ca ?? route.proxy ?? lookup) !== undefined) this.connector = connectorOf(route, lookup);
    this.isProxied = route.proxy !== undefined;
  }
}

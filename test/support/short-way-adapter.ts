import { BrokerExpressAdapter } from '../../src/express/index.js';

/** The broker's adapter as the README sets it up. With `x-powered-by` no request would take its short way. */
export function shortWayAdapter(): BrokerExpressAdapter {
  const adapter = new BrokerExpressAdapter();
  adapter.disable('x-powered-by');
  return adapter;
}

// Preloaded into a node. Kafka tells every client the same addresses, so this is how each node gets its own proxies.
import { Socket } from 'node:net';

const redirects = JSON.parse(process.env.TEST_REDIRECTED_PORTS);
const { connect } = Socket.prototype;

Socket.prototype.connect = function (...args) {
  // `net.connect` passes its normalized arguments as one array.
  const [options] = Array.isArray(args[0]) ? args[0] : args;
  if (options?.port in redirects) options.port = redirects[options.port];
  return connect.apply(this, args);
};

// An application that uses undici for its own requests. Each argument is one step.
const { once } = require('node:events');
const { createServer } = require('node:http');
// A producer would import Nest, whose newer versions make Node set the global dispatcher first.
const { requireUndici } = require('../../src/foundation/common/packaging/commonjs.cts');

/** Loaded on first use, as a module that the application imports late would be. */
const UNDICI = {
  6: () => require('undici-6'),
  7: () => require('undici-7'),
  8: () => require('undici'),
};

const STEPS = {
  async mmmq(url) {
    const { Pool, buildConnector } = requireUndici();
    const pool = new Pool(url, { connect: buildConnector({}) });
    const { promise, resolve, reject } = Promise.withResolvers();
    pool.dispatch(
      { method: 'GET', path: '/' },
      {
        onRequestStart() {},
        onResponseStart() {},
        onResponseData() {},
        onResponseEnd: resolve,
        onResponseError: (_controller, error) => reject(error),
      },
    );
    await promise;
    await pool.destroy();
  },

  async fetch(url) {
    return (await fetch(url)).text();
  },

  /** Wraps the global dispatcher, as an interceptor for tracing or retries does. */
  async compose(url, version) {
    const { getGlobalDispatcher, request } = UNDICI[version]();
    const dispatcher = getGlobalDispatcher().compose((dispatch) => (options, handler) => dispatch(options, handler));
    return (await request(url, { dispatcher })).body.text();
  },

  /** Replaces the global dispatcher, as for a proxy. */
  set(_url, version) {
    const { Agent, setGlobalDispatcher } = UNDICI[version]();
    setGlobalDispatcher(new (class OwnAgent extends Agent {})());
  },
};

function globalDispatchers() {
  return [1, 2].map((api) => globalThis[Symbol.for(`undici.globalDispatcher.${api}`)]?.constructor.name);
}

async function main() {
  const server = createServer((_request, response) => response.writeHead(200, { connection: 'close' }).end('hello'));
  await once(server.listen(0, '127.0.0.1'), 'listening');
  const url = `http://127.0.0.1:${server.address().port}`;
  for (const step of process.argv.slice(2)) {
    const [name, version] = step.split(':');
    const result = await STEPS[name](url, version);
    if (name !== 'mmmq') console.log(step, result, globalDispatchers());
  }
  console.log('end', globalDispatchers());
  server.close();
}

void main();

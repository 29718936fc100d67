import { randomInt } from 'node:crypto';
import { createServer } from 'node:net';

/** Higher ports are ephemeral. A broker's outgoing connections have been seen to take a listener's port there. */
const HIGHEST = 32_767;
const LOWEST = 20_000;

/** A node's ports on 127.0.0.1. */
export interface NodePorts {
  readonly clients: number;
  /** Used by the other nodes and the administrator, so changes to the client listener do not affect them. */
  readonly internal: number;
  readonly controller: number;
  /** Additional TLS listeners, by name. */
  readonly tls: ReadonlyMap<string, number>;
  /** With a fault proxy: the node port it connects to and the port it listens on. */
  readonly proxied?: { readonly node: number; readonly proxy: number };
}

/**
 * Finds free ports for the nodes.
 * @param firstPort client port of the first node; the others use the following ports. Default: any free ports.
 * @throws {Error} if a requested port is in use
 */
export async function findPorts(
  nodes: number,
  hasFaultProxies: boolean,
  firstPort?: number,
  tlsListeners: readonly string[] = [],
): Promise<NodePorts[]> {
  const taken = new Set<number>();
  const free = async (): Promise<number> => {
    for (;;) {
      const port = randomInt(LOWEST, HIGHEST + 1);
      if (taken.has(port) || !(await isFree(port))) continue;
      taken.add(port);
      return port;
    }
  };
  const asked = firstPort === undefined ? [] : Array.from({ length: nodes }, (_, index) => firstPort + index);
  for (const port of asked) {
    if (!(await isFree(port))) throw new Error(`port ${port} on 127.0.0.1 is in use; choose another one`);
    taken.add(port);
  }
  const found: NodePorts[] = [];
  for (let index = 0; index < nodes; index += 1) {
    const tls = new Map<string, number>();
    for (const name of tlsListeners) tls.set(name, await free());
    found.push({
      tls,
      clients: asked[index] ?? (await free()),
      internal: await free(),
      controller: await free(),
      ...(hasFaultProxies ? { proxied: { node: await free(), proxy: await free() } } : {}),
    });
  }
  return found;
}

/**
 * Returns the requested port, or any free one.
 * @throws {Error} if the requested port is in use
 */
export async function findPort(requested?: number): Promise<number> {
  const [ports] = await findPorts(1, false, requested);
  if (ports === undefined) throw new Error('no port was found');
  return ports.clients;
}

function isFree(port: number): Promise<boolean> {
  return new Promise((resolve) => {
    const server = createServer();
    server.once('error', () => resolve(false));
    server.listen(port, '127.0.0.1', () => server.close(() => resolve(true)));
  });
}

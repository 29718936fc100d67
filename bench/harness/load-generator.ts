import { startContender, type Contender } from './contender.js';
import { programPath } from './program.js';
import type { ServerProcess } from './server-process.js';
import type { Workbench } from './workbench.js';

/** A closed loop: each client sends its next publish when the last one is answered. */
export interface Workload {
  readonly clients: number;
  /** The size of a request's body. */
  readonly messageBytes: number;
  /** Messages go to so many topics in turn. */
  readonly topics: number;
  /** So many messages in one request, one per line, for `/messages/batch`. Default: one message, for `/messages`. */
  readonly messagesPerRequest?: number;
  /** Each message has an id of its own. For single messages. */
  readonly withIds?: boolean;
}

/** What the generator is given. */
export interface Publishes extends Workload {
  readonly url: string;
  readonly serverPid: number;
}

const GENERATOR = programPath('harness', 'load-generator');

/** Publishes to a server from a process of its own. A slice fails when an answer is not 200. */
export function publishesTo(bench: Workbench, server: ServerProcess, workload: Workload, path = '/messages'): Promise<Contender> {
  const publishes: Publishes = { ...workload, url: `${server.url}${path}`, serverPid: server.pid };
  return startContender(bench, GENERATOR, publishes);
}

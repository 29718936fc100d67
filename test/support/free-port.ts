import { findPort } from '../kafka-cluster/node-ports.js';

/** A free loopback port below the ephemeral range, so that the system does not give it to another test meanwhile. */
export function freePort(): Promise<number> {
  return findPort();
}

import type { Endpoint } from '../generator/client.js';

/** In the order of the tables. */
export const PEERS = [
  'Redis Streams',
  'NATS JetStream',
  'RabbitMQ',
  'PostgreSQL',
  'pg-boss 10',
  'BullMQ',
  'Kafka',
] as const;

export type PeerName = (typeof PEERS)[number];

/** Syncs before each response, or uses its default settings. */
export type Mode = 'synced' | 'defaults';

/** A peer in one mode, ready to be measured. */
export interface Subject {
  readonly peer: PeerName;
  readonly mode: Mode;
  /** The server's version. */
  readonly version: string;
  /** A description of the server and queue settings. */
  readonly settings: string;
  readonly endpoint: Endpoint;
}

/** A system that cannot be measured on this machine. */
export interface Missing {
  readonly name: string;
  readonly needs: string;
}

/** The result of starting the servers of one system. */
export interface Started {
  readonly subjects: readonly Subject[];
  readonly missing: readonly Missing[];
}

/** Returns the name used in the tables. */
export function nameOf({ peer, mode }: Pick<Subject, 'peer' | 'mode'>): string {
  return `${peer}, ${mode}`;
}

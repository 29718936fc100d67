import { isRetriable } from '../../../kafka/protocol/index.js';
import { GroupMember, type Generation } from '../../../kafka/group/index.js';
import type { ClusterClient } from '../cluster/cluster-client.js';

/*
 * The engine uses a Kafka group only to agree on who is in it. Each member joins with a JSON card, and the leader hands
 * everybody the list of cards. Each member then computes the same owners from it, so a new topic needs no rebalance.
 */

export interface RosterHandlers<Card> {
  card(): Card;
  onRoster(cards: readonly Card[], generation: Generation): void;
  onRevoked(generation: Generation): void | Promise<void>;
}

const HEARTBEATS_PER_SESSION = 20;
/** How often a lasting failure is logged. */
const LOG_INTERVAL_MS = 60_000;

export function rosterMember<Card>(
  client: ClusterClient,
  groupId: string,
  handlers: RosterHandlers<Card>,
): GroupMember {
  const { sessionTimeoutMs } = client.settings;
  let loggedAtMs = -Infinity;
  return new GroupMember(client.transport, {
    groupId,
    protocolType: 'mmmq',
    protocolName: 'roster-v1',
    sessionTimeoutMs,
    // A revocation takes at most one session.
    rebalanceTimeoutMs: 2 * sessionTimeoutMs,
    heartbeatIntervalMs: Math.min(1000, Math.floor(sessionTimeoutMs / HEARTBEATS_PER_SESSION)),
    metadata: () => Buffer.from(JSON.stringify(handlers.card())),
    assign: (members) => {
      const roster = Buffer.from(`[${members.map(({ metadata }) => metadata.toString()).join(',')}]`);
      return new Map(members.map(({ memberId }) => [memberId, roster]));
    },
    onAssigned: (generation) => handlers.onRoster(JSON.parse(generation.assignment.toString()) as Card[], generation),
    onRevoked: (generation) => handlers.onRevoked(generation),
    onError: (error) => {
      // An outage is reported once for the node, not for each group.
      if (isRetriable(error) || client.closed.aborted || performance.now() - loggedAtMs < LOG_INTERVAL_MS) return;
      loggedAtMs = performance.now();
      client.logger.error(`${client.textOf(error)}; retrying`);
    },
  });
}

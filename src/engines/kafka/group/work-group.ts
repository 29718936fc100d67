import { systemClock, untilAborted, WaitEnd } from '../../../common/async/index.js';
import { errorStack, TopicPattern, type Leadership } from '../../../core/index.js';
import type { Generation, GroupMember } from '../../../kafka/group/index.js';
import type { ClusterClient } from '../cluster/cluster-client.js';
import { ownerOf, rosterMember } from './roster.js';

/** What a node offers to do. The work is a topic, or the name of a role. */
export interface WorkCard {
  readonly node: string;
  readonly patterns: readonly string[];
}

/** The right to do one piece of work during one generation. */
export interface Grant extends Leadership {
  readonly generation: Generation;
}

export interface WorkOffer extends WorkCard {
  readonly groupId: string;
  /** The work that exists now. */
  readonly list: () => readonly string[];
  readonly onGrant: (work: string, grant: Grant) => void;
}

interface Held {
  readonly revoked: WaitEnd;
  readonly released: WaitEnd;
}

/** Returns a function that names the node that owns a piece of work. */
export function ownersAmong(groupId: string, cards: readonly WorkCard[]): (work: string) => string | undefined {
  const members = cards.map(({ node, patterns }) => ({
    node,
    patterns: patterns.map((each) => TopicPattern.of(each)),
  }));
  return (work) => {
    const willing = members.filter(({ patterns }) => patterns.some((pattern) => pattern.matches(work)));
    return ownerOf(
      willing.map(({ node }) => node),
      `${groupId}/${work}`,
    );
  };
}

/**
 * One node's membership in the group of a dispatcher or a role.
 *
 * A rebalance revokes every grant, waits up to one session for their release, and grants again. A grant never outlives
 * its generation, so Kafka rejects a commit that is made under it later.
 */
export class WorkGroup {
  readonly member: GroupMember;
  private current:
    { readonly generation: Generation; readonly ownerOf: (work: string) => string | undefined } | undefined;
  private readonly held = new Map<string, Held>();
  /** Released without a revocation. This node does not take it again. */
  private readonly declined = new Set<string>();
  private isLeaving = false;

  constructor(
    private readonly client: ClusterClient,
    private readonly offer: WorkOffer,
  ) {
    const { groupId, node, patterns } = offer;
    this.member = rosterMember<WorkCard>(client, groupId, {
      card: () => ({ node, patterns }),
      onRoster: (cards, generation) => {
        this.current = { generation, ownerOf: ownersAmong(groupId, cards) };
        for (const work of offer.list()) this.consider(work);
      },
      onRevoked: (generation) => this.revokeAll(generation),
    });
  }

  get holdings(): string[] {
    return this.current?.generation.isHeld() ? [...this.held.keys()] : [];
  }

  /** Grants the work if this node owns it. */
  consider(work: string): void {
    if (this.current === undefined || this.isLeaving || this.held.has(work) || this.declined.has(work)) return;
    const { generation } = this.current;
    if (generation.revoked.aborted || this.current.ownerOf(work) !== this.offer.node) return;
    const held = { revoked: new WaitEnd(), released: new WaitEnd() };
    this.held.set(work, held);
    const release = (): void => {
      if (held.released.aborted) return;
      // A holder that finds its grant lapsed may release it before it is revoked.
      if (generation.isHeld() && !generation.revoked.aborted) this.declined.add(work);
      this.held.delete(work);
      held.released.end();
    };
    const isHeld = (): boolean => !held.released.aborted && generation.isHeld();
    this.guarded(() => this.offer.onGrant(work, { generation, revoked: held.revoked, isHeld, release }));
  }

  /** Ends all grants immediately, and leaves the group. */
  leave(): Promise<void> {
    this.isLeaving = true;
    this.endAll();
    return this.member.stop();
  }

  private async revokeAll(generation: Generation): Promise<void> {
    const waitEnd = new WaitEnd();
    const all = [...this.held.values()];
    for (const { revoked } of all) this.guarded(() => revoked.end());
    if (generation.isHeld()) {
      const timeout = systemClock.sleep(this.client.settings.sessionTimeoutMs, waitEnd);
      for (const { released } of all) await untilAborted(timeout, released);
      waitEnd.end();
    }
    this.endAll();
    this.current = undefined;
  }

  private endAll(): void {
    const all = [...this.held.values()];
    this.held.clear();
    for (const { released, revoked } of all) {
      released.end();
      this.guarded(() => revoked.end());
    }
  }

  /** A failing holder must not stop the other grants. */
  private guarded(callback: () => void): void {
    try {
      callback();
    } catch (error) {
      this.client.logger.error(`a holder in group ${this.offer.groupId} failed`, errorStack(error));
    }
  }
}

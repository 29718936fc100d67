import { systemClock, untilAborted, WaitEnd } from '../../../common/async/index.js';
import { errorStack, type Leadership } from '../../../core/index.js';
import type { Generation, GroupMember } from '../../../kafka/group/index.js';
import { Owners, type WorkCard } from '../../balance/index.js';
import type { ClusterClient } from '../cluster/cluster-client.js';
import { rosterMember } from './roster.js';

/** The right to do one piece of work during one generation. */
export interface Grant extends Leadership {
  readonly generation: Generation;
}

export interface WorkOffer extends WorkCard {
  readonly groupId: string;
  /** The work that exists now, in the order that {@link Owners} needs. */
  readonly list: () => readonly string[];
  readonly onGrant: (work: string, grant: Grant) => void;
}

interface Held {
  readonly revoked: WaitEnd;
  readonly released: WaitEnd;
}

/**
 * One node's membership in the group of a dispatcher or a role.
 *
 * A rebalance revokes every grant, waits up to one session for their release, and grants again. A grant never outlives
 * its generation, so Kafka rejects a commit that is made under it later.
 */
export class WorkGroup {
  readonly member: GroupMember;
  private current: { readonly generation: Generation; readonly owners: Owners } | undefined;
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
        this.current = { generation, owners: new Owners(groupId, cards) };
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
    if (this.current?.owners.add(work) !== this.offer.node) return;
    const { generation } = this.current;
    if (generation.revoked.aborted || this.isLeaving || this.held.has(work) || this.declined.has(work)) return;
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

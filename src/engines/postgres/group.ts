import { Owners, type WorkCard } from '../balance/index.js';
import { Assignment } from './assignment.js';
import type { Grant, Lease } from './lease.js';
import type { PostgresTopicLog } from './postgres.topic-log.js';

/** The topic id in the claim of a role. */
export const NO_TOPIC = 0;
export const ROLE_PREFIX = '@';

/** Creates a lease, and returns it with the call that hands it to its holder. The log is undefined for a role. */
export type LeaseFactory = (grant: Grant, log: PostgresTopicLog | undefined) => { lease: Lease; handOver: () => void };

/** This node's part in one dispatcher or role. All maps and sets are by topic id. */
export class Group {
  readonly leases: Map<number, Lease> = new Map();
  /** What this node should hold. */
  readonly assigned: Map<number, PostgresTopicLog | undefined> = new Map();
  /** Assigned, but not held. */
  readonly missing: Set<number> = new Set();
  /** Set while this node shuts down. The other nodes then no longer count it as a member. */
  isWithdrawn = false;
  private readonly declined = new Set<number>();
  private assignment: Assignment | Owners | undefined;
  private members = '';
  private topicCount = 0;

  /** @param name of the dispatcher, or of the role with its prefix */
  constructor(
    readonly name: string,
    readonly patterns: readonly string[],
    readonly leaseOf: LeaseFactory,
  ) {
    // Every node tries to get a role, and the first keeps it.
    if (this.isRole) this.assign(NO_TOPIC, undefined);
  }

  get isRole(): boolean {
    return this.name.startsWith(ROLE_PREFIX);
  }

  /**
   * Assigns the new topics, or all topics if the members or their ranks have changed.
   * @returns the leases that now belong to another node
   */
  update(node: string, members: readonly WorkCard[], topics: readonly PostgresTopicLog[]): Lease[] {
    if (this.isRole) return [];
    const signature = JSON.stringify(members);
    const isChanged = signature !== this.members;
    if (this.assignment === undefined || isChanged) {
      const isRanked = members.every(({ rank }) => rank !== undefined);
      this.assignment = new (isRanked ? Owners : Assignment)(this.name, members);
      [this.members, this.topicCount] = [signature, 0];
      this.assigned.clear();
      this.missing.clear();
    }
    for (const log of topics.slice(this.topicCount))
      if (this.assignment.add(log.topic) === node) this.assign(log.id, log);
    this.topicCount = topics.length;
    return isChanged ? [...this.leases].filter(([id]) => !this.assigned.has(id)).map(([, lease]) => lease) : [];
  }

  leaseEnded(id: number, isDeclined: boolean): void {
    this.leases.delete(id);
    if (isDeclined) this.declined.add(id);
    else if (this.assigned.has(id)) this.missing.add(id);
  }

  private assign(id: number, log: PostgresTopicLog | undefined): void {
    this.assigned.set(id, log);
    if (!this.leases.has(id) && !this.declined.has(id)) this.missing.add(id);
  }
}

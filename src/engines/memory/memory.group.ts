import { WaitEnd } from '../../common/async/index.js';
import { type Checkpoint, type Claim, fencedError, type TopicPattern } from '../../core/index.js';
import type { MemoryTopicLog } from './memory.topic-log.js';

/** A node that has joined a dispatcher. */
export interface MemoryMember {
  /** The node's topics. */
  readonly logs: ReadonlyMap<string, MemoryTopicLog>;
  readonly patterns: readonly TopicPattern[];
  readonly onClaim: (claim: Claim) => void;
}

interface Grant {
  readonly member: MemoryMember;
  readonly revoked: WaitEnd;
  isReleased: boolean;
}

/** The nodes of one dispatcher. A topic goes to the first member that matches it, and to the next one when revoked. */
export class MemoryGroup {
  private members: MemoryMember[] = [];
  private readonly grants = new Map<string, Grant>();

  /** @param suspects the topics whose next claim follows a crash */
  constructor(
    private readonly dispatcher: string,
    private readonly suspects = new Set<string>(),
  ) {}

  /** The group that a new process finds if all nodes die now. */
  afterCrash(): MemoryGroup {
    const held = this.members.flatMap((member) => this.heldBy(member));
    return new MemoryGroup(this.dispatcher, new Set([...this.suspects, ...held]));
  }

  join(member: MemoryMember): void {
    this.members.push(member);
    for (const topic of [...member.logs.keys()].sort()) this.assign(topic);
  }

  leave(member: MemoryMember): void {
    this.members = this.members.filter((each) => each !== member);
    for (const [topic, grant] of Array.from(this.grants)) if (grant.member === member) this.reassign(topic, grant);
  }

  /** The topics that a member holds. */
  heldBy(member: MemoryMember): string[] {
    return [...this.grants].filter(([, grant]) => grant.member === member && !grant.isReleased).map(([topic]) => topic);
  }

  /** Grants the topic unless it is taken. */
  assign(topic: string, after?: MemoryMember): void {
    if (this.grants.has(topic)) return;
    const matching = this.members.filter(
      ({ logs, patterns }) => logs.has(topic) && patterns.some((pattern) => pattern.matches(topic)),
    );
    const member = matching[after === undefined ? 0 : (matching.indexOf(after) + 1) % matching.length];
    if (member === undefined) return;
    const grant = { member, revoked: new WaitEnd(fencedError(this.dispatcher, topic)), isReleased: false };
    this.grants.set(topic, grant);
    member.onClaim(this.claimOf(member.logs.get(topic) as MemoryTopicLog, grant));
  }

  /** Asks the holder to release the claim. */
  revoke(topic: string): void {
    const grant = this.grants.get(topic);
    if (grant?.isReleased === true) this.reassign(topic, grant);
    grant?.revoked.end();
  }

  /** Takes the claim without waiting for its holder. */
  fence(topic: string): void {
    const grant = this.grants.get(topic);
    if (grant === undefined) return;
    this.grants.delete(topic);
    if (!grant.isReleased) this.suspects.add(topic);
    grant.revoked.end();
    this.assign(topic, grant.member);
  }

  private reassign(topic: string, grant: Grant): void {
    if (this.grants.get(topic) !== grant) return;
    this.grants.delete(topic);
    this.assign(topic, grant.member);
  }

  private claimOf(log: MemoryTopicLog, grant: Grant): Claim {
    const isHeld = (): boolean => this.grants.get(log.topic) === grant && !grant.isReleased;
    const assertHeld = (): void => {
      if (!isHeld()) throw fencedError(this.dispatcher, log.topic);
    };
    return {
      log,
      revoked: grant.revoked,
      followsCrash: this.suspects.delete(log.topic),
      isHeld,
      load: async (): Promise<Checkpoint> => {
        assertHeld();
        return log.load(this.dispatcher);
      },
      commit: (checkpoint) => log.store(this.dispatcher, checkpoint, assertHeld),
      release: () => {
        grant.isReleased = true;
        if (grant.revoked.aborted) this.reassign(log.topic, grant);
      },
    };
  }
}

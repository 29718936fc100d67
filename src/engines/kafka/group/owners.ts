import { sha256, TopicPattern } from '../../../core/index.js';

/** What a node offers to do. The work is a topic, or the name of a role. */
export interface WorkCard {
  readonly node: string;
  readonly patterns: readonly string[];
}

interface Member {
  readonly node: string;
  readonly patterns: readonly TopicPattern[];
  load: number;
}

/**
 * Spreads work over the members of one generation: each piece goes to the willing member that has the least so far.
 *
 * Every node must add the work in the same order, which for topics is that of the control log. An owner then depends
 * only on earlier work, so nodes agree even if one has not yet heard of the latest topics.
 */
export class Owners {
  private readonly members: readonly Member[];
  private readonly byWork = new Map<string, string | undefined>();

  constructor(groupId: string, cards: readonly WorkCard[]) {
    // A tie goes to the earlier member. The order differs between groups, so that not all roles go to one node.
    const rankOf = ({ node }: WorkCard): string => sha256(`${groupId}/${node}`);
    this.members = cards
      .toSorted((one, other) => (rankOf(one) < rankOf(other) ? -1 : 1))
      .map(({ node, patterns }) => ({ node, patterns: patterns.map((each) => TopicPattern.of(each)), load: 0 }));
  }

  /** @returns the node that owns the work, the same for every call */
  add(work: string): string | undefined {
    if (this.byWork.has(work)) return this.byWork.get(work);
    let owner: Member | undefined;
    for (const member of this.members)
      if (member.load < (owner?.load ?? Infinity) && member.patterns.some((each) => each.matches(work))) owner = member;
    if (owner !== undefined) owner.load += 1;
    this.byWork.set(work, owner?.node);
    return owner?.node;
  }
}

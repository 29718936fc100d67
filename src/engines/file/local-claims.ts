import type { LoggerService } from '@nestjs/common';
import {
  dispatcherNameProblem,
  errorMessage,
  fencedError,
  InvalidValueError,
  TopicPattern,
  type Checkpoint,
  type Claim,
  type EngineNode,
  type Leadership,
  type Membership,
  type Revocation,
  type StoredCheckpoint,
} from '../../core/index.js';
import type { FileTopicLog } from './file-topic-log.js';

interface Member {
  readonly dispatcher: string;
  readonly patterns: readonly TopicPattern[];
  readonly onClaim: (claim: Claim) => void;
  readonly claims: Claim[];
  hasLeft: boolean;
}

/** Keeps no listeners, so all claims can share it. */
const NEVER: Revocation = {
  aborted: false,
  reason: undefined,
  addEventListener: () => undefined,
  removeEventListener: () => undefined,
};

/** The claims and roles of a broker that has its data to itself: each is granted at once and never revoked. */
export class LocalClaims {
  private readonly members = new Map<string, Member>();
  private readonly roles = new Map<string, Leadership>();
  private readonly logs: FileTopicLog[] = [];
  /** `<dispatcher>/<topic>` of the claims that a crashed process may have held, until each is granted again. */
  private readonly suspects = new Set<string>();

  constructor(private readonly logger: LoggerService) {}

  /** A holder loads its checkpoint before it delivers, so only claims with a checkpoint can have caused a crash. */
  suspect(checkpoints: readonly StoredCheckpoint[]): void {
    for (const { dispatcher, topic } of checkpoints) this.suspects.add(`${dispatcher}/${topic}`);
  }

  join(dispatcher: string, patterns: readonly string[], onClaim: (claim: Claim) => void): Membership {
    const problem = this.members.has(dispatcher) ? 'it has already joined' : dispatcherNameProblem(dispatcher);
    if (problem !== undefined) throw new InvalidValueError('dispatcher name', dispatcher, problem);
    const parsed = patterns.map((each) => TopicPattern.of(each));
    const member = { dispatcher, patterns: parsed, onClaim, claims: [], hasLeft: false };
    this.members.set(dispatcher, member);
    for (const log of this.logs) this.offer(log, member);
    return { leave: async () => this.leave(member) };
  }

  lead(role: string, onLead: (leadership: Leadership) => void): Membership {
    const problem = this.roles.has(role) ? 'this node has already offered to lead it' : dispatcherNameProblem(role);
    if (problem !== undefined) throw new InvalidValueError('role', role, problem);
    let isReleased = false;
    const leadership: Leadership = {
      revoked: NEVER,
      isHeld: () => !isReleased && this.roles.get(role) === leadership,
      release: () => void (isReleased = true),
    };
    this.roles.set(role, leadership);
    try {
      onLead(leadership);
    } catch (error) {
      this.logger.error(`cannot take the role ${role}: ${errorMessage(error)}`);
    }
    return { leave: async () => void (this.roles.get(role) === leadership && this.roles.delete(role)) };
  }

  get held(): Pick<EngineNode, 'roles' | 'claims'> {
    return {
      roles: [...this.roles].filter(([, leadership]) => leadership.isHeld()).map(([role]) => role),
      claims: [...this.members.values()].flatMap(({ dispatcher, claims }) =>
        claims.filter((claim) => claim.isHeld()).map(({ log }) => ({ dispatcher, topic: log.topic })),
      ),
    };
  }

  add(log: FileTopicLog): void {
    this.logs.push(log);
    // A member that joins in a callback gets the topic from `join`.
    for (const member of Array.from(this.members.values())) this.offer(log, member);
  }

  close(): void {
    for (const member of this.members.values()) this.leave(member);
    this.roles.clear();
  }

  private leave(member: Member): void {
    if (!member.hasLeft) this.members.delete(member.dispatcher);
    member.hasLeft = true;
  }

  private offer(log: FileTopicLog, member: Member): void {
    if (member.hasLeft || !member.patterns.some((pattern) => pattern.matches(log.topic))) return;
    const claim = new LocalClaim(log, member, this.suspects.delete(`${member.dispatcher}/${log.topic}`));
    member.claims.push(claim);
    try {
      member.onClaim(claim);
    } catch (error) {
      this.logger.error(`dispatcher ${member.dispatcher} cannot take topic ${log.topic}: ${errorMessage(error)}`);
    }
  }
}

class LocalClaim implements Claim {
  private isReleased = false;

  constructor(
    readonly log: FileTopicLog,
    private readonly member: Member,
    readonly followsCrash: boolean,
  ) {}

  get revoked(): Revocation {
    return NEVER;
  }

  isHeld(): boolean {
    return !this.isReleased && !this.member.hasLeft;
  }

  load(): Promise<Checkpoint> {
    return this.isHeld() ? this.log.checkpoints.load(this.member.dispatcher) : this.fenced();
  }

  commit(checkpoint: Checkpoint): Promise<void> {
    return this.isHeld() ? this.log.checkpoints.commit(this.member.dispatcher, checkpoint) : this.fenced();
  }

  release(): void {
    this.isReleased = true;
  }

  private fenced(): Promise<never> {
    return Promise.reject(fencedError(this.member.dispatcher, this.log.topic));
  }
}

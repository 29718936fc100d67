import { WaitEnd } from '../../foundation/common/async/index.js';
import {
  type Checkpoint,
  type Claim,
  dispatcherNameProblem,
  ErrorCode,
  errorMessage,
  fencedError,
  InvalidValueError,
  type Leadership,
  type Membership,
  MmmqError,
  type TopicLog,
  TopicPattern,
} from '../../foundation/core/index.js';
import {
  type ClaimTable,
  type KeptClaim,
  type Offer,
  roleGroupOf,
  type Participant,
  type ParticipantEvents,
} from './claim-table.js';
import type { NodeLease } from './lease.js';

const REVOKED = new MmmqError(ErrorCode.FENCED, 'the claim was revoked');

/** What a node asks of its `ClaimTable`. None of them rejects. */
export interface TableCalls {
  join(offer: Offer): void | Promise<void>;
  leave(offer: number): void | Promise<void>;
  release(serial: number): void;
}

/** How a node's claims reach their checkpoints. */
export interface ClaimStorage {
  logOf(topic: string): TopicLog;
  load(claim: HeldClaim): Promise<Checkpoint>;
  /** @returns true if it has left the checkpoint unsynced */
  commit(claim: HeldClaim, checkpoint: Checkpoint, maySkipSync: boolean): Promise<boolean | void>;
}

/** What a node tells a new table. */
export interface Holdings {
  readonly lastSerial: number;
  readonly offers: readonly Offer[];
  /** `offsets` are the checkpoints that the node may have left there. Any other is the work of another node. */
  readonly claims: readonly (KeptClaim & { readonly offsets: readonly number[] })[];
}

interface OwnOffer extends Offer {
  readonly onGrant: (claim: Claim) => void;
  /** A new table does not know what the node has released without being asked to. */
  readonly declined: Set<string>;
}

/** One node's offers and claims. They outlive a table, so that a takeover interrupts no delivery. */
export class NodeClaims implements ParticipantEvents {
  /** Defined while it is unknown which claims this node still has. */
  revalidation: { readonly ended: Promise<void>; end(): void } | undefined;
  /** Defined while no delivery may begin. */
  pause: { readonly ended: Promise<void>; end(): void } | undefined;
  readonly #offers = new Map<number, OwnOffer>();
  readonly #claims = new Map<number, HeldClaim>();
  #lastOffer = 0;
  #lastSerial = 0;

  /** @param lease for a node whose table may be in another thread or process */
  constructor(
    private readonly table: TableCalls,
    readonly storage: ClaimStorage,
    private readonly logger: { error(message: string): void },
    private readonly lease?: NodeLease,
  ) {}

  /** False while the table may have given this node's claims to others. */
  get isConfirmed(): boolean {
    return this.revalidation === undefined && this.lease?.hasLapsed !== true;
  }

  /** Resolves when {@link isConfirmed} may have become true. Never rejects. */
  async confirmation(): Promise<void> {
    await (this.revalidation?.ended ?? this.lease?.renew());
  }

  get holdings(): Holdings {
    return {
      lastSerial: this.#lastSerial,
      offers: Array.from(this.#offers.values(), ({ id, group, patterns }) => ({ id, group, patterns })),
      claims: Array.from(this.#claims.values(), (claim) => claim.listing),
    };
  }

  /** See `Engine.join`. */
  async join(dispatcher: string, patterns: readonly string[], onClaim: (claim: Claim) => void): Promise<Membership> {
    const problem = this.#hasOffered(dispatcher) ? 'it has already joined' : dispatcherNameProblem(dispatcher);
    if (problem !== undefined) throw new InvalidValueError('dispatcher name', dispatcher, problem);
    for (const pattern of patterns) TopicPattern.of(pattern);
    return this.#offer(dispatcher, patterns, onClaim);
  }

  /** See `Engine.lead`. */
  async lead(role: string, onLead: (leadership: Leadership) => void): Promise<Membership> {
    const group = roleGroupOf(role);
    const problem = this.#hasOffered(group) ? 'this node has already offered to lead it' : dispatcherNameProblem(role);
    if (problem !== undefined) throw new InvalidValueError('role', role, problem);
    return this.#offer(group, [], onLead);
  }

  grant(id: number, serial: number, topic: string, followsCrash: boolean): void {
    const offer = this.#offers.get(id);
    this.#lastSerial = serial;
    if (offer === undefined) return;
    if (offer.declined.has(topic)) return this.table.release(serial);
    const claim = new HeldClaim(this, offer, serial, topic, followsCrash);
    this.#claims.set(serial, claim);
    try {
      offer.onGrant(claim);
    } catch (error) {
      const work = topic === '' ? 'its role' : `topic ${topic}`;
      this.logger.error(`${offer.group} cannot take ${work}: ${errorMessage(error)}`);
    }
  }

  revoke(serial: number, hasEnded: boolean): void {
    const claim = this.#claims.get(serial);
    if (hasEnded) this.#claims.delete(serial);
    claim?.revoked.end();
  }

  has(serial: number): boolean {
    return this.#claims.has(serial);
  }

  release({ serial, offer, topic, revoked }: HeldClaim): void {
    if (!this.#claims.delete(serial)) return;
    if (!revoked.aborted) offer.declined.add(topic);
    this.table.release(serial);
  }

  /** Call it when the table is lost. */
  beginRevalidation(): void {
    this.lease?.end();
    this.revalidation ??= newWait();
  }

  /** While they are paused, the claims on topics count as unconfirmed, so their listeners get no further message. */
  pauseDeliveries(isPaused: boolean): void {
    if (!isPaused) this.pause?.end();
    this.pause = isPaused ? (this.pause ?? newWait()) : undefined;
  }

  /** Call it when a new table has revoked what this node has lost. */
  endRevalidation(): void {
    this.revalidation?.end();
    this.revalidation = undefined;
  }

  /** Ends all claims, as if no table would confirm them. The offers stay. */
  giveUp(): void {
    for (const serial of Array.from(this.#claims.keys())) this.revoke(serial, true);
    this.endRevalidation();
  }

  close(): void {
    for (const id of Array.from(this.#offers.keys())) void this.#leave(id);
    this.endRevalidation();
    this.pauseDeliveries(false);
  }

  #hasOffered(group: string): boolean {
    return [...this.#offers.values()].some((offer) => offer.group === group);
  }

  async #offer(group: string, patterns: readonly string[], onGrant: (claim: Claim) => void): Promise<Membership> {
    const offer = { id: (this.#lastOffer += 1), group, patterns };
    this.#offers.set(offer.id, { ...offer, onGrant, declined: new Set() });
    await this.table.join(offer);
    return { leave: () => this.#leave(offer.id) };
  }

  async #leave(id: number): Promise<void> {
    if (!this.#offers.delete(id)) return;
    for (const [serial, { offer }] of this.#claims) if (offer.id === id) this.#claims.delete(serial);
    await this.table.leave(id);
  }
}

function newWait(): { readonly ended: Promise<void>; end(): void } {
  const { promise: ended, resolve: end } = Promise.withResolvers<void>();
  return { ended, end };
}

/** The claims of a node whose table is in the same thread. */
export function registerLocalNode(
  table: ClaimTable,
  storage: ClaimStorage,
  logger: { error(message: string): void },
): { readonly claims: NodeClaims; readonly participant: Participant } {
  const calls: TableCalls = {
    join: (offer) => table.join(participant, offer),
    leave: (offer) => table.leave(participant, offer),
    release: (serial) => table.release(participant, serial),
  };
  const claims = new NodeClaims(calls, storage, logger);
  const participant: Participant = table.register(claims, Date.now());
  return { claims, participant };
}

/** A claim on a topic, or a role, which has neither a log nor a checkpoint. */
export class HeldClaim implements Claim {
  readonly revoked: WaitEnd = new WaitEnd(REVOKED);
  /** The checkpoint that was last loaded or stored, and those of commits whose outcome is unknown. */
  #offsets: readonly number[] = [];

  constructor(
    private readonly node: NodeClaims,
    readonly offer: OwnOffer,
    readonly serial: number,
    readonly topic: string,
    readonly followsCrash: boolean,
  ) {}

  get log(): TopicLog {
    return this.node.storage.logOf(this.topic);
  }

  get listing(): Holdings['claims'][number] {
    const { serial, offer, topic, revoked } = this;
    return { serial, offer: offer.id, topic, isRevoked: revoked.aborted, offsets: this.#offsets };
  }

  /** A role runs no listener, so it goes on. */
  get #pause(): NodeClaims['pause'] {
    return this.topic === '' ? undefined : this.node.pause;
  }

  isHeld(): boolean {
    return this.node.isConfirmed && this.#pause === undefined && this.node.has(this.serial);
  }

  async confirm(): Promise<boolean> {
    while (!this.isHeld() && this.node.has(this.serial)) await (this.#pause?.ended ?? this.node.confirmation());
    return this.node.has(this.serial);
  }

  async load(): Promise<Checkpoint> {
    this.assertNotEnded();
    const checkpoint = await this.node.storage.load(this);
    this.#offsets = [checkpoint.nextOffset];
    return checkpoint;
  }

  async commit(checkpoint: Checkpoint): Promise<void> {
    await this.#store(checkpoint, false);
  }

  commitUnsynced(checkpoint: Checkpoint): Promise<boolean> {
    return this.#store(checkpoint, true);
  }

  release(): void {
    this.node.release(this);
  }

  assertNotEnded(): void {
    if (!this.node.has(this.serial)) throw fencedError(this.offer.group, this.topic);
  }

  async #store(checkpoint: Checkpoint, maySkipSync: boolean): Promise<boolean> {
    const { nextOffset } = checkpoint;
    this.assertNotEnded();
    if (!this.#offsets.includes(nextOffset)) this.#offsets = [...this.#offsets, nextOffset];
    const isUnsynced = await this.node.storage.commit(this, checkpoint, maySkipSync);
    this.#offsets = [nextOffset];
    return isUnsynced === true;
  }
}

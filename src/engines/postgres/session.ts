import { randomBytes, randomUUID } from 'node:crypto';
import { hostname } from 'node:os';
import { Loop } from '../../common/async/index.js';
import type { Database } from './database.js';
import type { Statement } from './pipeline.js';

/** The node stops using its claims after this part of the lease, well before another node can get them. */
const TRUSTED_SHARE = 0.75;
const RENEWALS_PER_LEASE = 10;
const RETRY_MS = 250;

/** Comes first in a transaction that changes several claims. */
export const LOCK_CLUSTER: Statement = { text: 'SELECT FROM cluster FOR UPDATE' };

/** This node's row in `nodes`. Its one lease covers all claims, so a renewal costs the same however many there are. */
export class Session {
  /** Stays the same when the node starts a new session. */
  readonly node: string = `${hostname()}-${randomBytes(4).toString('hex')}`;
  /** Undefined between the end of a session and the start of the next. */
  id: string | undefined;
  private readonly startedAtMs = Date.now();
  private readonly loop = new Loop(() => this.beat(), { onFailure: () => RETRY_MS });
  private trustedUntilMs = 0;
  private expiry: NodeJS.Timeout | undefined;

  /** @param onChange called when a session starts or ends */
  constructor(
    private readonly database: Database,
    private readonly onChange: () => void,
  ) {}

  /** Checks the clock, because a process that was frozen runs other code before its timers. */
  get isLive(): boolean {
    return this.id !== undefined && performance.now() < this.trustedUntilMs;
  }

  async start(): Promise<void> {
    const first = this.loop.next();
    this.loop.start();
    await first;
  }

  /** Gives up all claims. The next heartbeat starts a new session. */
  end(): void {
    clearTimeout(this.expiry);
    if (this.id === undefined) return;
    this.id = undefined;
    this.onChange();
    this.loop.wake();
  }

  /** Lets other nodes take over without waiting for the lease, if the database is available. */
  async close(): Promise<void> {
    await this.loop.stop();
    const hasRow = this.trustedUntilMs > 0;
    // A claim that keeps its owner tells the next holder of a crash.
    const release = {
      text: 'UPDATE claims SET owner = NULL, epoch = NULL WHERE owner = $1',
      values: [this.id ?? null],
    };
    const remove = { text: 'SELECT remove_nodes($1)', values: [this.node] };
    this.end();
    if (hasRow) await this.database.transaction([LOCK_CLUSTER, release, remove]).catch(() => undefined);
  }

  private async beat(): Promise<number> {
    const { leaseMs } = this.database.options;
    if (!this.isLive) this.end();
    const current = this.id;
    const id = current ?? randomUUID();
    const sentAtMs = performance.now();
    const [row] = await this.database.probe(
      'heartbeat',
      current === undefined
        ? {
            text: 'SELECT start_session($1, $2, $3, $4, $5)',
            values: [id, leaseMs, this.node, hostname(), this.startedAtMs],
          }
        : { text: 'SELECT renew_session($1, $2)', values: [id, leaseMs] },
    );
    // A claim that was once reported as lost must not come back.
    if (current !== undefined && (row?.[0] !== 't' || !this.isLive)) {
      this.end();
      return 0;
    }
    this.trustedUntilMs = sentAtMs + TRUSTED_SHARE * leaseMs;
    clearTimeout(this.expiry);
    this.expiry = setTimeout(() => this.end(), this.trustedUntilMs - performance.now());
    this.id = id;
    if (current === undefined) this.onChange();
    return leaseMs / RENEWALS_PER_LEASE;
  }
}

import { Loop } from '../../common/async/index.js';
import { isInternalLog } from '../../core/index.js';
import type { Database, EngineLogger } from './database.js';
import type { Row } from './pipeline.js';
import { type ControlChange, PostgresControlStore } from './postgres.control-store.js';
import { type LogContext, PostgresTopicLog } from './postgres.topic-log.js';
import type { StagedRows } from './staged-rows.js';

export interface FeedListener {
  topicsAdded(logs: readonly PostgresTopicLog[]): void;
  /** A node has joined or left, or has released a claim. */
  claimsChanged(): void;
  /** The table `staged` has messages to publish. */
  messagesStaged(): void;
  /** The server has restarted or failed over, so commits that this node has seen may be gone. */
  serverChanged(): void;
}

const RETRY_MS = 250;
/** While other nodes append, polls come this many times as often. */
const BUSY_FACTOR = 5;
/** Extends the timeout for a list of all topics. */
const FULL_POLL_BYTES = 30 * 1024 * 1024;
/** More than the connections of any pooler. Forgetting a server process only costs a list of all topics. */
const MAX_BACKENDS = 1000;

/**
 * Follows what all nodes store, with one query per poll however many topics there are. It does not use NOTIFY, which
 * serializes commits and does not work through a pooler in transaction mode.
 */
export class ChangeFeed implements LogContext {
  readonly control: PostgresControlStore;
  readonly staged: Map<string, StagedRows> = new Map();
  /** Topics and internal logs by name. */
  readonly logs: Map<string, PostgresTopicLog> = new Map();
  /** In the order of their creation, which is the same on all nodes. */
  readonly topics: PostgresTopicLog[] = [];
  private readonly loop = new Loop(() => this.poll(), { onFailure: () => RETRY_MS });
  private snapshot: string | null = null;
  /**
   * The server processes that are older than the snapshot. Crash recovery keeps the server's start time, and can reuse
   * transaction ids that the snapshot has passed. But it ends every process, also behind a pooler.
   */
  private readonly backends = new Set<string>();
  /** As of the last response, whereas the database's is set once the data is checked. */
  private incarnation: string | null | undefined;
  private claimsVersion: string | null | undefined;

  constructor(
    readonly database: Database,
    readonly logger: EngineLogger,
    private readonly listener: FeedListener,
  ) {
    this.control = new PostgresControlStore(this);
  }

  async start(): Promise<void> {
    const first = this.loop.next();
    this.loop.start();
    await first;
  }

  async refresh(): Promise<void> {
    this.database.assertAvailable();
    await this.loop.next();
  }

  stop(): Promise<void> {
    return this.loop.stop();
  }

  private async poll(isFull = this.snapshot === null): Promise<number> {
    const since = this.control.version;
    const values = [isFull ? null : this.snapshot, since];
    const statement = { text: 'SELECT *, pg_backend_pid() FROM changes($1, $2)', values };
    const [head, ...rows] = await this.database.probe('poll', statement, isFull ? FULL_POLL_BYTES : 0);
    const [, incarnation, snapshot, controlVersion, claimsVersion, staged] = head as Row;
    const backend = head?.at(-1) as string;
    const topics = rows.filter(([kind]) => kind === 'topic');
    if (this.incarnation !== undefined && incarnation !== this.incarnation) this.listener.serverChanged();
    this.incarnation = incarnation;
    const isUnchecked = incarnation !== this.database.incarnation;
    if (!isFull && (isUnchecked || !this.backends.has(backend))) {
      const pauseMs = await this.poll(true);
      // The full poll may have used another connection.
      this.backends.add(backend);
      return pauseMs;
    }
    if (isUnchecked) {
      this.assertNothingLost(topics, Number(controlVersion));
      this.database.incarnation = incarnation as string;
    }
    this.snapshot = snapshot as string;
    if (isUnchecked || this.backends.size >= MAX_BACKENDS) this.backends.clear();
    this.backends.add(backend);
    const hasGrown = this.applyTopics(topics);
    this.control.catchUp(since, Number(controlVersion), rows.filter(([kind]) => kind === 'control').map(changeOf));
    if (claimsVersion !== this.claimsVersion) this.listener.claimsChanged();
    this.claimsVersion = claimsVersion;
    if (staged !== null) this.listener.messagesStaged();
    return this.database.options.pollIntervalMs / (hasGrown ? BUSY_FACTOR : 1);
  }

  /** @returns whether another node has appended */
  private applyTopics(rows: readonly Row[]): boolean {
    const added: PostgresTopicLog[] = [];
    let hasGrown = false;
    for (const [, name, , id, firstOffset, nextOffset, firstPosition, nextPosition] of rows) {
      let log = this.logs.get(name as string);
      if (log === undefined) {
        log = new PostgresTopicLog(Number(id), name as string, this);
        this.logs.set(log.topic, log);
        if (!isInternalLog(log.topic)) added.push(log);
      }
      const first = { offset: Number(firstOffset), position: Number(firstPosition) };
      if (log.advance(first, { offset: Number(nextOffset), position: Number(nextPosition) })) hasGrown = true;
    }
    for (const log of added) this.topics.push(log);
    if (added.length > 0) this.listener.topicsAdded(added);
    return hasGrown;
  }

  /** New messages would reuse offsets that this node regards as delivered, and it would skip them. */
  private assertNothingLost(topics: readonly Row[], controlVersion: number): void {
    const ends = new Map(topics.map(([, name, , id, , nextOffset]) => [`${id} ${name}`, Number(nextOffset)]));
    const lost = [...this.logs.values()].find((log) => (ends.get(`${log.id} ${log.topic}`) ?? -1) < log.nextOffset);
    if (lost === undefined && controlVersion >= this.control.version) return;
    this.database.abandon(
      `${this.database.name} has lost committed ${lost ? `messages of topic ${lost.topic}` : 'control entries'}, ` +
        'as after a failover to an asynchronous standby or a restore; restart this node to continue with what is left',
    );
    this.database.assertAvailable();
  }
}

function changeOf([, key, json, version]: Row): ControlChange {
  return { key: key as string, json: json ?? undefined, version: Number(version) };
}

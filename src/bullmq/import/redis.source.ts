import type { IQueueBackend, Job, JobJson, Queue } from 'bullmq';
import type { Redis } from 'ioredis';
import { missingPackage } from '../../common/options/index.js';
import { ErrorCode, errorMessage, MmmqError } from '../../core/index.js';

/** `paused` holds the waiting jobs of a queue that BullMQ 5 has paused. */
export type RedisList =
  'waiting-children' | 'active' | 'wait' | 'paused' | 'prioritized' | 'delayed' | 'failed' | 'completed';

export interface RedisJob {
  readonly id: string;
  readonly json: JobJson;
  readonly logs: readonly string[];
  /** By the child's key. */
  readonly children: {
    readonly pending: readonly string[];
    readonly failed: readonly string[];
    readonly processed: Readonly<Record<string, string>>;
    readonly ignored: Readonly<Record<string, string>>;
  };
}

const NO_CHILDREN: RedisJob['children'] = { pending: [], failed: [], processed: {}, ignored: {} };
const JOB_EXTRAS = ['logs', 'dependencies', 'unsuccessful', 'processed', 'failed'];
const PLAIN_LISTS: readonly RedisList[] = ['active', 'wait', 'paused'];
const SCAN_COUNT = 5_000;
const TIMEOUT_MS = 60_000;

/**
 * Reads BullMQ's queues of one prefix, and never writes. BullMQ decodes the jobs. Plain commands read what its API
 * hides: the names of queues, due times, the id counter and deduplication keys.
 */
export class RedisSource {
  private constructor(
    private readonly redis: Redis,
    private readonly bullmq: { readonly Queue: typeof Queue; readonly Job: typeof Job },
    readonly prefix: string,
  ) {}

  /** No error quotes the URL, which may hold a password. */
  static async connect(url: string, prefix: string): Promise<RedisSource> {
    if (!/^rediss?:\/\//i.test(url) || !URL.canParse(url) || !/^(\/\d*)?$/.test(new URL(url).pathname))
      throw new MmmqError(
        ErrorCode.INVALID_VALUE,
        'the URL of Redis must have the form redis[s]://[user:password@]host[:port][/database], with any special ' +
          'characters of the password percent-encoded',
      );
    const missing = (name: string) => (cause: unknown) => {
      throw missingPackage(`an import from Redis needs ${name}`, 'npm install bullmq@6 ioredis', cause);
    };
    const bullmq = await import('bullmq').catch(missing('bullmq'));
    const ioredis = await import('ioredis').catch(missing('ioredis'));
    if (typeof bullmq.setDefaultBackendFactory !== 'function') missing('bullmq 6')(undefined);
    const redis = new ioredis.Redis(url, { lazyConnect: true, retryStrategy: () => null, commandTimeout: TIMEOUT_MS });
    // `connect` says only that the connection is closed, and ignores a database that does not exist.
    let failure: unknown;
    redis.on('error', (error) => (failure ??= error));
    await redis.connect().catch((error: unknown) => (failure ??= error));
    if (failure === undefined) return new RedisSource(redis, bullmq, prefix);
    redis.disconnect();
    throw new MmmqError(ErrorCode.IO, `cannot connect to Redis at ${new URL(url).host}: ${errorMessage(failure)}`);
  }

  async queueNames(): Promise<string[]> {
    const names = new Set<string>();
    // A queue that only a FlowProducer has used may have no settings.
    for (const suffix of ['meta', 'id'])
      for await (const keys of this.#scan(`*:${suffix}`))
        for (const [name, ...rest] of keys) if (rest.length === 1) names.add(name as string);
    return [...names].toSorted();
  }

  /** The keys of all queues, a page at a time. A `ttlMs` of 0 means none. */
  async *deduplicationKeys(): AsyncGenerator<{ queue: string; key: string; jobId: string; ttlMs: number }[]> {
    for await (const page of this.#scan('*:de:*')) {
      const reads = page.map(async ([queue = '', kind, ...rest]) => {
        const key = rest.join(':');
        const full = `${this.prefix}:${queue}:de:${key}`;
        if (kind !== 'de' || (await this.redis.type(full)) !== 'string') return [];
        const [jobId, ttlMs] = await Promise.all([this.redis.get(full), this.redis.pttl(full)]);
        return jobId === null || ttlMs === -2 || ttlMs === 0 ? [] : [{ queue, key, jobId, ttlMs: Math.max(0, ttlMs) }];
      });
      yield (await Promise.all(reads)).flat();
    }
  }

  /** Redis stores job options under short names. */
  optionsOf(stored: string | undefined): object {
    return this.bullmq.Job.optsFromJSON(stored);
  }

  /** Runs work with a queue open. */
  async with<Result>(name: string, work: (queue: RedisQueue) => Promise<Result>): Promise<Result> {
    // Otherwise the constructor writes the queue's settings.
    const options = { connection: this.redis, prefix: this.prefix, skipMetasUpdate: true, skipVersionCheck: true };
    const queue = new this.bullmq.Queue(name, options);
    // A failed call rejects too.
    queue.on('error', () => undefined);
    try {
      return await work(new RedisQueue(this.redis, queue));
    } finally {
      await queue.close().catch(() => undefined);
    }
  }

  close(): void {
    this.redis.disconnect();
  }

  /** Yields the parts of each key after the prefix. A queue's name has no colon. */
  async *#scan(pattern: string): AsyncGenerator<string[][]> {
    const match = `${this.prefix.replace(/[\\*?[\]]/g, '\\$&')}:${pattern}`;
    for await (const keys of this.redis.scanStream({ match, count: SCAN_COUNT }) as AsyncIterable<string[]>)
      yield keys.map((key) => key.slice(this.prefix.length + 1).split(':'));
  }
}

export class RedisQueue {
  readonly #backend: IQueueBackend;

  constructor(
    private readonly redis: Redis,
    private readonly queue: Queue,
  ) {
    this.#backend = queue.getBackend();
  }

  settings(): Promise<Record<string, string>> {
    return this.#backend.getQueueMeta();
  }

  async lastId(): Promise<number> {
    return Number(await this.redis.get(this.queue.toKey('id')));
  }

  /** Changes with every job that is added or moved. */
  async version(): Promise<string> {
    const [newest] = await this.redis.xrevrange(this.queue.toKey('events'), '+', '-', 'COUNT', 1);
    return newest?.[0] ?? '';
  }

  /** 0 if Redis does not list its clients to this user. */
  async workerCount(): Promise<number> {
    const workers = await this.queue.getWorkers().catch(() => []);
    return workers.filter((worker) => 'addr' in worker).length;
  }

  count(list: RedisList): Promise<number> {
    const key = this.queue.toKey(list);
    return PLAIN_LISTS.includes(list) ? this.redis.llen(key) : this.redis.zcard(key);
  }

  /** Ids with their scores, in the order in which workers take them. */
  async page(list: RedisList | 'repeat', from: number, count: number): Promise<[id: string, score: number][]> {
    const key = this.queue.toKey(list);
    if (list !== 'repeat' && PLAIN_LISTS.includes(list))
      return (await this.redis.lrange(key, -from - count, -from - 1)).toReversed().map((id) => [id, 0]);
    const flat = await this.redis.zrange(key, from, from + count - 1, 'WITHSCORES');
    return flat.flatMap((id, index) => (index % 2 === 0 ? [[id, Number(flat[index + 1])] as [string, number]] : []));
  }

  async has(id: string): Promise<boolean> {
    return (await this.redis.exists(this.queue.toKey(id))) > 0;
  }

  async job(id: string): Promise<RedisJob | undefined> {
    const backend = this.#backend;
    const extraKeys = JOB_EXTRAS.map((extra) => this.queue.toKey(`${id}:${extra}`));
    const [json, extras] = await Promise.all([backend.getJobData(id), this.redis.exists(extraKeys)]);
    if (json === undefined) return undefined;
    if (extras === 0) return { id, json, logs: [], children: NO_CHILDREN };
    const { logs } = await backend.getJobLogs(id, 0, -1, true);
    const { unprocessed = [], failed = [], ignored = {} } = await backend.getDependencies(id, {});
    // Unparsed, and read last, so a child that finishes meanwhile is not missed.
    const processed = await backend.getProcessedChildrenValues(id);
    const pending = unprocessed.filter((key) => !(key in processed)).toSorted();
    return { id, json, logs, children: { pending, failed, processed, ignored } };
  }

  /** `Queue.getJobSchedulers` would delete a scheduler that has no fields. */
  scheduler(id: string): Promise<Record<string, string>> {
    return this.#backend.getJobSchedulerData(id);
  }
}

import { FlowProducer, Queue, Worker, type ConnectionOptions, type FlowJob, type Job } from 'bullmq';
import { Queue as EarlierQueue } from 'bullmq-6.9.10';
import { type Random, seededRandom } from '../../crash/seeded-random.js';

const QUEUES = ['a', 'b'];
const IDS = ['x', 'y', 'z', 'u', 'v'];
const KEYS = ['k', 'l'];
/** Redis expires keys by its own clock, so nothing may expire during a run. */
const LONG_MS = 1_000_000_000;
export const STATES = [
  'waiting',
  'prioritized',
  'delayed',
  'waiting-children',
  'active',
  'completed',
  'failed',
] as const;

/** A seeded source of choices. Both sides draw the same ones while they agree. */
export class Dice {
  readonly #random: Random;

  constructor(seed: number) {
    this.#random = seededRandom(seed);
  }

  /** A remainder, unlike `below` of seeded-random.ts, so that a recorded seed keeps its sequence. */
  below(count: number): number {
    return (this.#random() * 2 ** 32) % count;
  }

  oneIn(count: number): boolean {
    return this.below(count) === 0;
  }

  pick<Item>(items: readonly Item[]): Item {
    return items[this.below(items.length)];
  }
}

/** Unmodified BullMQ on one connection, driven by hand so that no timing decides anything. */
export class Side {
  readonly queues: Record<string, Queue>;
  readonly workers: Record<string, Worker>;
  readonly flows: FlowProducer;
  readonly dice: Dice;
  /** The jobs that were taken, with their tokens. Some are no longer active. */
  readonly taken: Job[] = [];
  /** The arguments of the command in progress, for the report. */
  said: unknown[] = [];
  /** Whether the command in progress ends in a step of several calls, which emits `drained` only at its end. */
  mayOmitDrained = false;
  readonly #earlierQueues: Record<string, EarlierQueue>;
  #serial = 0;
  readonly #lastEvents: Record<string, string> = {};

  constructor(
    connection: ConnectionOptions,
    readonly prefix: string,
    seed: number,
  ) {
    const options = { connection, prefix };
    const byName = <Value>(create: (name: string) => Value) => Object.fromEntries(QUEUES.map((n) => [n, create(n)]));
    this.dice = new Dice(seed);
    this.queues = byName((name) => new Queue(name, options));
    const isRedis = 'port' in connection;
    this.#earlierQueues = isRedis
      ? byName((name) => new EarlierQueue(name, { ...options, skipMetasUpdate: true }))
      : {};
    this.workers = byName(
      (name) =>
        new Worker(name, null, {
          ...options,
          lockDuration: LONG_MS,
          metrics: { maxDataPoints: 3 },
          ...(name === 'b' && { name: 'second', removeOnFail: { count: 2 } }),
        }),
    );
    this.flows = new FlowProducer(options);
  }

  async ready(): Promise<void> {
    for (const queue of Object.values(this.queues)) await queue.getVersion();
  }

  async close(): Promise<void> {
    const all = [...[this.queues, this.#earlierQueues, this.workers].flatMap(Object.values), this.flows];
    await Promise.all(all.map((each) => each.close()));
  }

  say<Value>(value: Value): Value {
    this.said.push(value);
    return value;
  }

  next(): number {
    return (this.#serial += 1);
  }

  queue(): Queue {
    return this.queues[this.say(this.dice.pick(QUEUES))];
  }

  /** On Redis, `retryJobs` and `promoteJobs` have begun to keep priorities. mmmq does what 6.9.10 does. */
  queueForMoves(): Queue | EarlierQueue {
    const queue = this.queue();
    return this.#earlierQueues[queue.name] ?? queue;
  }

  /** Any stored job, or now and then one that was taken and may be gone. */
  async job(): Promise<Job | undefined> {
    if (this.dice.oneIn(8)) return this.takenJob();
    const queue = this.queue();
    const ids = (await queue.getRanges([...STATES], 0, -1)).toSorted();
    return ids.length === 0 ? undefined : queue.getJob(this.say(this.dice.pick(ids)));
  }

  takenJob(): Job | undefined {
    if (this.taken.length === 0) return undefined;
    const index = this.dice.below(this.taken.length);
    const [job] = this.dice.oneIn(6) ? this.taken.slice(index) : this.taken.splice(index, 1);
    this.say(`${job.queueName}:${job.id}`);
    return job;
  }

  tokenOf(job: Job): string {
    return this.dice.oneIn(15) ? this.say('another token') : (job.token as string);
  }

  /** The events since the last call, without their ids. */
  async events(): Promise<string[]> {
    const found: string[] = [];
    for (const [name, queue] of Object.entries(this.queues)) {
      const backend = queue.getBackend();
      // With an event of its own, a read never waits.
      await backend.publishEvent({ event: 'mark' }, 100_000);
      const [[, entries]] = (await backend.readEvents(this.#lastEvents[name] ?? '0', 1)) as [
        [string, [string, string[]][]],
      ];
      this.#lastEvents[name] = (entries.at(-1) as string[])[0];
      found.push(...entries.slice(0, -1).map(([, fields]) => `${name}: ${fields.join(' ')}`));
    }
    return found;
  }

  /** Everything that the getters show. */
  async snapshot(): Promise<Record<string, unknown>> {
    const entries = Object.entries(this.queues).map(async ([name, queue]) => {
      const lists = await Promise.all(
        STATES.map(async (state) => {
          const jobs = await Promise.all((await queue.getJobs(state, 0, -1, true)).map(describeJob));
          // Redis orders equal times by id. A whole flow has one time.
          return [state, state === 'waiting-children' ? jobs.toSorted((a, b) => a.id.localeCompare(b.id)) : jobs];
        }),
      );
      const [counts, meta, schedulers, keys, metrics] = await Promise.all([
        queue.getJobCounts(),
        queue.getMeta(),
        queue.getJobSchedulers(),
        Promise.all(KEYS.map((key) => queue.getDeduplicationJobId(key))),
        Promise.all([queue.getMetrics('completed'), queue.getMetrics('failed')]),
      ]);
      const sorted = schedulers.toSorted((a, b) => a.key.localeCompare(b.key));
      return [name, { ...Object.fromEntries(lists), counts, meta, schedulers: sorted, keys, metrics }];
    });
    return Object.fromEntries(await Promise.all(entries));
  }
}

async function describeJob(job: Job) {
  const [children, logs] = await Promise.all([job.getDependencies(), job['queue'].getJobLogs(job.id)]);
  const { unprocessed = [], failed = [] } = children;
  return {
    ...job.toJSON(),
    id: job.id as string,
    toKey: undefined,
    logs,
    children: { ...children, unprocessed: unprocessed.toSorted(), failed: failed.toSorted() },
  };
}

function jobOptions(side: Side): Record<string, unknown> {
  const { dice } = side;
  const removal = () => dice.pick([true, false, 2, { age: 30 }, { age: 30, count: 2 }]);
  return {
    ...(dice.oneIn(4) && { priority: dice.pick([1, 2, 7]) }),
    ...(dice.oneIn(4) && { delay: dice.pick([5, 50, 60_000]) }),
    ...(dice.oneIn(6) && { lifo: true }),
    ...(dice.oneIn(3) && { attempts: dice.pick([2, 3]) }),
    ...(dice.oneIn(4) && { backoff: dice.pick([20, { type: 'exponential', delay: 10 }]) }),
    ...(dice.oneIn(5) && { removeOnComplete: removal() }),
    ...(dice.oneIn(5) && { removeOnFail: removal() }),
    ...(dice.oneIn(8) && { keepLogs: 2 }),
  };
}

export function rootOptions(side: Side): Record<string, unknown> {
  const { dice } = side;
  const mode = dice.pick([
    {},
    { ttl: LONG_MS },
    { ttl: LONG_MS, extend: true },
    { ttl: LONG_MS, extend: true, replace: true },
    { replace: true },
    { reschedule: true },
    { keepLastIfActive: true },
    { keepLastIfActive: true, replace: true },
  ]);
  return side.say({
    ...jobOptions(side),
    ...(dice.oneIn(5) && { jobId: dice.pick(IDS) }),
    ...(dice.oneIn(4) && { deduplication: { id: dice.pick(KEYS), ...mode } }),
  });
}

export function childOptions(side: Side): Record<string, unknown> {
  const policies = [
    'failParentOnFailure',
    'continueParentOnFailure',
    'ignoreDependencyOnFailure',
    'removeDependencyOnFailure',
  ];
  return { ...jobOptions(side), ...(!side.dice.oneIn(4) && { [side.dice.pick(policies)]: true }) };
}

export function flowNode(side: Side, depth: number): FlowJob {
  const { dice } = side;
  const children = depth < 2 && (depth === 0 || dice.oneIn(4)) ? 1 + dice.below(2) : 0;
  const jobId = children === 0 && dice.oneIn(8) ? dice.pick(IDS) : `f${side.next()}`;
  return {
    name: `level ${depth}`,
    queueName: dice.pick(QUEUES),
    data: { depth },
    opts: { ...(depth === 0 ? jobOptions(side) : childOptions(side)), jobId },
    ...(children > 0 && { children: Array.from({ length: children }, () => flowNode(side, depth + 1)) }),
  };
}

function failure(side: Side): Error {
  return Object.assign(new Error(`failure ${side.next()}`), { stack: 'the stack' });
}

/** Registers the job that a finish has taken. */
async function takeOver(side: Side, from: Job, result: unknown): Promise<unknown> {
  const [json, id] = Array.isArray(result) ? result : [];
  if (!json) return null;
  const worker = side.workers[from.queueName];
  side.taken.push(await worker['nextJobFromJobData'](json, id, from.token));
  return id;
}

const onJob = (use: (job: Job, side: Side) => Promise<unknown>) => async (side: Side) => {
  const job = await side.job();
  return job && use(job, side);
};

const onTaken = (use: (job: Job, token: string, side: Side) => Promise<unknown>) => async (side: Side) => {
  const job = side.takenJob();
  return job && use(job, side.tokenOf(job), side);
};

export type Command = readonly [weight: number, run: (side: Side) => Promise<unknown>];

export const COMMANDS: Record<string, Command> = {
  add: [14, async (s) => (await s.queue().add('job', { n: s.next(), text: 'é'.repeat(30) }, rootOptions(s))).id],
  addBulk: [
    2,
    async (s) =>
      (await s.queue().addBulk([1, 2, 3].map((n) => ({ name: 'bulk', data: n, opts: rootOptions(s) })))).map(
        ({ id }) => id,
      ),
  ],
  addFlow: [5, async (s) => (await s.flows.add(s.say(flowNode(s, 0)))).job.id],
  addChild: [
    2,
    onTaken(async (job, _, s) => {
      // Redis misreads the colons in the id of such a parent.
      if (job.repeatJobKey) return undefined;
      const parent = { id: job.id as string, queue: job.queueQualifiedName };
      s.taken.push(job);
      return (await s.queue().add('child', {}, s.say({ ...childOptions(s), parent }))).id;
    }),
  ],
  take: [
    22,
    async (s) => {
      const job = await s.workers[s.queue().name].getNextJob(`token ${s.next()}`, { block: false });
      if (job) s.taken.push(job);
      return job?.id;
    },
  ],
  complete: [
    12,
    onTaken(async (job, token, s) => {
      const value = s.dice.pick([undefined, 0, 'done', { long: 'result '.repeat(9) }]);
      return takeOver(s, job, await job.moveToCompleted(value, token, s.say(s.dice.oneIn(2))));
    }),
  ],
  fail: [
    9,
    onTaken(async (job, token, s) => {
      // Redis promotes due jobs even in a retry that it refuses. A refused call to mmmq changes nothing.
      if (job.opts.attempts && !job.opts.backoff && !(await job.extendLock(token, LONG_MS))) return undefined;
      return takeOver(s, job, await job.moveToFailed(failure(s), token, s.say(s.dice.oneIn(2))));
    }),
  ],
  moveToDelayed: [1, onTaken((job, token) => job.moveToDelayed(Date.now() + 30, token))],
  moveToWait: [1, onTaken(async (job, token) => (await job.moveToWait(token)) > 0)],
  moveToWaitingChildren: [2, onTaken((job, token) => job.moveToWaitingChildren(token))],
  extendLock: [1, onTaken((job, token, s) => (s.taken.push(job), job.extendLock(token, LONG_MS)))],
  updateData: [1, onJob((job, s) => job.updateData({ updated: s.next() }))],
  updateProgress: [1, onJob((job, s) => job.updateProgress(s.dice.pick([50, 'half', { step: 2 }])))],
  log: [2, onJob((job, s) => job.log(`line ${s.next()}`))],
  clearLogs: [1, onJob((job, s) => job.clearLogs(s.dice.pick([undefined, 1])))],
  changeDelay: [1, onJob((job, s) => job.changeDelay(s.say(s.dice.pick([0, 40]))))],
  changePriority: [
    2,
    onJob((job, s) => job.changePriority(s.say({ priority: s.dice.pick([0, 1, 7]), lifo: s.dice.oneIn(3) }))),
  ],
  promote: [1, onJob((job) => job.promote())],
  retry: [
    4,
    onJob((job, s) =>
      job.retry(s.say(s.dice.pick(['failed', 'completed'] as const)), { resetAttemptsMade: s.dice.oneIn(2) }),
    ),
  ],
  remove: [3, onJob((job, s) => job.remove(s.say({ removeChildren: !s.dice.oneIn(3) })))],
  removeMissing: [1, (s) => s.queue().remove('missing')],
  removeUnprocessedChildren: [1, onJob((job) => job.removeUnprocessedChildren())],
  removeChildDependency: [1, onJob(async (job) => job.parentKey && job.removeChildDependency())],
  removeDeduplicationKey: [1, (s) => s.queue().removeDeduplicationKey(s.say(s.dice.pick(KEYS)))],
  jobGetters: [
    2,
    onJob((job) => Promise.all([job.getState(), job.isWaiting(), job.getDependenciesCount(), job.getChildrenValues()])),
  ],
  listGetters: [
    2,
    (s) => {
      const [queue, start, end] = [s.queue(), s.say(s.dice.below(2)), s.say(s.dice.pick([-1, 1, 3]))];
      const states = s.say(STATES.filter((state) => state !== 'waiting-children' && s.dice.oneIn(2)));
      return Promise.all([
        queue.getRanges(states, start, end, s.say(s.dice.oneIn(2))),
        queue.getCountsPerPriority([0, 1, 7]),
        queue.getDelayedCount(Date.now() + 100),
        queue.isMaxed(),
        queue.isPaused(),
      ]);
    },
  ],
  pause: [2, (s) => (s.say(s.dice.oneIn(3)) ? s.queue().pause() : s.queue().resume())],
  concurrency: [1, (s) => (s.dice.oneIn(2) ? s.queue().setGlobalConcurrency(2) : s.queue().removeGlobalConcurrency())],
  drain: [
    1,
    async (s) => {
      const queue = s.queue();
      // Redis keeps the id of a scheduler's waiting job, but deletes the job. mmmq keeps both.
      const ids = await queue.getRanges(['waiting', 'prioritized'], 0, -1);
      return ids.some((id) => id.startsWith('repeat:')) || queue.drain(s.say(s.dice.oneIn(2)));
    },
  ],
  clean: [
    2,
    async (s) => {
      const state = s.say(s.dice.pick(['completed', 'failed', 'wait', 'delayed', 'prioritized', 'active'] as const));
      return (await s.queue().clean(s.say(s.dice.pick([0, 20])), 0, state)).toSorted();
    },
  ],
  retryJobs: [
    1,
    (s) =>
      s
        .queueForMoves()
        .retryJobs(s.say({ state: s.dice.pick(['failed', 'completed'] as const), count: 2, timestamp: Date.now() })),
  ],
  promoteJobs: [1, (s) => s.queueForMoves().promoteJobs({ count: 2 })],
  upsertScheduler: [
    2,
    async (s) => {
      const repeat = s.dice.pick([
        { every: 40 },
        { every: 5_000, limit: 3 },
        { every: 1_000, offset: 7 },
        { pattern: '* * * * *' },
      ]);
      const template = { data: { n: s.next() }, opts: s.dice.pick([{}, { priority: 2 }, { attempts: 2 }]) };
      const queue = s.queue();
      const id = s.say(s.dice.pick(['s', 't']));
      // Redis drops a missed run of a pattern. mmmq keeps it.
      const { pattern, next = Infinity } = (await queue.getJobScheduler(id)) ?? {};
      if (pattern !== undefined && pattern === repeat.pattern && next <= Date.now()) return undefined;
      // Redis rejects the upsert if a paused queue has the pattern's promoted job. mmmq keeps that and adds another.
      const isPromoted = (await queue.getJobState(`repeat:${id}:${next}`)) === 'waiting';
      if (repeat.pattern !== undefined && isPromoted && (await queue.isPaused())) return undefined;
      const job = await queue.upsertJobScheduler(id, s.say(repeat), s.say(template));
      return [job.id, job.delay];
    },
  ],
  removeScheduler: [1, (s) => s.queue().removeJobScheduler(s.say(s.dice.pick(['s', 't'])))],
};

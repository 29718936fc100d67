import { ErrorCode, errorMessage, MmmqError } from '../../core/index.js';
import type { ImportedJob, ImportOutcome, QueueCall } from '../../queues/store/index.js';
import { importedJobOf, importedSchedulerOf } from './conversions.js';
import type { RedisList, RedisQueue, RedisSource } from './redis.source.js';

/** An active job was at the front of its queue, and returns there. */
const OTHER_LISTS: readonly RedisList[] = ['active', 'wait', 'paused', 'prioritized', 'delayed', 'failed', 'completed'];
const SETTINGS = ['paused', 'concurrency', 'max', 'duration', 'opts.maxLenEvents'];
/** Memory holds two pages: one is stored while the next is read. */
const PAGE_JOBS = 100;
const CALL_CHARACTERS = 512 * 1024;
const PAGE_RECEIPTS = 1_000;
const MAX_PROBLEMS = 20;

export interface QueueReport extends Record<Exclude<ImportOutcome, 'conflict'>, number> {
  readonly name: string;
  /** Copies that were failed, because their originals have left Redis. */
  vanished: number;
  notCopied: number;
  schedulers: number;
  /** Why the import of this queue is not complete. */
  readonly problems: string[];
}

export interface ImportObserver {
  progress(done: number, total: number): void;
  warn(message: string): void;
}

interface Run {
  /** With the prefix. */
  readonly target: string;
  readonly report: QueueReport;
  readonly version: string;
  /** The next jobs of the schedulers that mmmq runs already. */
  readonly superseded: Set<string>;
}

/** Copies queues from Redis. The store decides what a repeat changes, so this class remembers nothing between runs. */
export class QueueImport {
  readonly #runs = new Map<string, Run>();
  #done = 0;
  #total = 0;

  constructor(
    private readonly source: RedisSource,
    private readonly call: QueueCall,
    private readonly observer: ImportObserver,
  ) {}

  async run(names: readonly string[]): Promise<QueueReport[]> {
    for (const name of names) await this.source.with(name, (queue) => this.#begin(name, queue));
    // A worker on mmmq may finish a child as soon as it is there, so the parents of all queues come first.
    await this.#forEach((run, queue) => this.#copyList(run, queue, 'waiting-children'));
    await this.#forEach(async (run, queue) => {
      await this.#copySchedulers(run, queue);
      for (const list of OTHER_LISTS) await this.#copyList(run, queue, list);
      await this.#failVanished(run, queue);
    });
    await this.#copyDeduplication();
    await this.#forEach(async (run, queue) => {
      if ((await queue.version()) !== run.version)
        addProblem(run, 'it changed in Redis during the import; stop its producers and workers, and import again');
    });
    return Array.from(this.#runs.values(), ({ report }) => report);
  }

  /** Deletes the receipts, which take memory, and closes the queues to further imports. */
  async end(names: readonly string[]): Promise<void> {
    for (const name of names) while (!(await this.call('endImport', this.#targetOf(name), PAGE_RECEIPTS)));
  }

  #targetOf(name: string): string {
    return `${this.source.prefix}:${name}`;
  }

  async #forEach(work: (run: Run, queue: RedisQueue) => Promise<void>): Promise<void> {
    for (const run of this.#runs.values()) await this.source.with(run.report.name, (queue) => work(run, queue));
  }

  async #begin(name: string, queue: RedisQueue): Promise<void> {
    const warn = (message: string): void => this.observer.warn(`queue ${name}: ${message}`);
    const [target, version] = [this.#targetOf(name), await queue.version()];
    const settings = Object.entries(await queue.settings()).filter(([field]) => SETTINGS.includes(field));
    if (!(await this.call('beginImport', target, Object.fromEntries(settings), await queue.lastId())))
      return warn('skipped, because its import was ended with --finish');
    const counts = { copied: 0, renamed: 0, updated: 0, kept: 0, vanished: 0, notCopied: 0, schedulers: 0 };
    const run = { target, version, superseded: new Set<string>(), report: { name, ...counts, problems: [] } };
    this.#runs.set(target, run);
    for (const list of ['waiting-children', ...OTHER_LISTS] as const) this.#total += await queue.count(list);
    const [workers, active] = [await queue.workerCount(), await queue.count('active')];
    if (workers > 0)
      addProblem(
        run,
        `workers are connected to Redis (${workers}), so jobs may run twice; stop them, and import again`,
      );
    for (const problem of run.report.problems) warn(problem);
    if (active > 0) warn(`jobs are active in Redis (${active}); they are copied as waiting, and start again`);
    if (settings.some(([field]) => field === 'paused')) warn('it is paused in Redis; resume it on mmmq');
  }

  async #copySchedulers(run: Run, queue: RedisQueue): Promise<void> {
    for await (const page of pagesOf(queue, 'repeat'))
      for (const [id, nextAt] of page) {
        const nextId = `repeat:${id}:${nextAt}`;
        const fields = await queue.scheduler(id);
        if ((fields['pattern'] ?? fields['every']) === undefined) {
          addProblem(run, `the repeatable job ${id} has an old format; replace it with upsertJobScheduler`);
          continue;
        }
        const [next, options] = [await queue.job(nextId), this.source.optionsOf(fields['opts'])];
        const scheduler = importedSchedulerOf(id, nextAt, fields, next?.json.data, options);
        if (await this.call('importScheduler', run.target, scheduler)) run.report.schedulers += 1;
        else run.superseded.add(nextId);
      }
  }

  async #copyList(run: Run, queue: RedisQueue, list: RedisList): Promise<void> {
    let storing: Promise<void> = Promise.resolve();
    for await (const page of pagesOf(queue, list)) {
      const reading = Promise.all(page.map(([id, score]) => this.#read(run, queue, list, id, score)));
      const [jobs] = await Promise.all([reading, storing]);
      storing = this.#storePage(run, jobs.flat()).then(() => this.#advance(page.length));
      // It is awaited only after the next page's ids have been read.
      storing.catch(() => undefined);
    }
    await storing;
  }

  #advance(count: number): void {
    this.#done += count;
    this.#total = Math.max(this.#total, this.#done);
    this.observer.progress(this.#done, this.#total);
  }

  async #read(run: Run, queue: RedisQueue, list: RedisList, id: string, score: number): Promise<ImportedJob[]> {
    if (run.superseded.has(id)) return ((run.report.kept += 1), []);
    try {
      const found = await queue.job(id);
      if (found === undefined) return [];
      const job = importedJobOf(found, list, score, this.source.prefix);
      const relatives = [job.job.parent, ...job.children.filter(({ state }) => state === 'pending')];
      const absent = relatives.find((link) => link !== undefined && !this.#runs.has(link.queue));
      if (absent !== undefined && job.state !== 'completed')
        addProblem(run, `its flows reach into ${absent.queue}; import both in one run before you start workers`);
      return [job];
    } catch (error) {
      if (!(error instanceof SyntaxError) && !isAboutOneJob(error)) throw error;
      return (leaveOut(run, id, errorMessage(error)), []);
    }
  }

  async #storePage(run: Run, jobs: readonly ImportedJob[]): Promise<void> {
    let batch: ImportedJob[] = [];
    let characters = 0;
    for (const job of jobs) {
      const { length } = JSON.stringify(job);
      if (batch.length > 0 && characters + length > CALL_CHARACTERS) {
        await this.#store(run, batch);
        [batch, characters] = [[], 0];
      }
      batch.push(job);
      characters += length;
    }
    if (batch.length > 0) await this.#store(run, batch);
  }

  /** A job that is above a limit holds up no other. */
  async #store(run: Run, jobs: readonly ImportedJob[]): Promise<void> {
    const idOf = (index: number): string => jobs[index]?.job.id ?? '';
    try {
      for (const [index, outcome] of (await this.call('importJobs', run.target, jobs)).entries())
        if (outcome === 'conflict') leaveOut(run, idOf(index), 'another job in mmmq has its id; remove that job');
        else run.report[outcome] += 1;
    } catch (error) {
      if (!isAboutOneJob(error)) throw error;
      if (jobs.length === 1) leaveOut(run, idOf(0), errorMessage(error));
      else for (const job of jobs) await this.#store(run, [job]);
    }
  }

  async #failVanished({ target, report }: Run, queue: RedisQueue): Promise<void> {
    for (let [from, total] = [0, 1]; from < total; from += PAGE_RECEIPTS) {
      const page = await this.call('listImported', target, from, PAGE_RECEIPTS);
      total = page.total;
      const exists = await Promise.all(page.ids.map((id) => queue.has(id)));
      const gone = page.ids.filter((_, index) => !exists[index]);
      if (gone.length > 0) report.vanished += await this.call('failVanished', target, gone);
    }
  }

  async #copyDeduplication(): Promise<void> {
    for await (const page of this.source.deduplicationKeys())
      for (const name of new Set(page.map(({ queue }) => queue))) {
        if (!this.#runs.has(this.#targetOf(name))) continue;
        const keys = page.flatMap(({ queue, key, jobId, ttlMs }) =>
          queue === name ? [[key, jobId, ttlMs] as const] : [],
        );
        await this.call('importKeys', this.#targetOf(name), keys);
      }
  }
}

async function* pagesOf(queue: RedisQueue, list: RedisList | 'repeat'): AsyncGenerator<[string, number][]> {
  for (let from = 0; ; from += PAGE_JOBS) {
    const page = await queue.page(list, from, PAGE_JOBS);
    if (page.length > 0) yield page;
    if (page.length < PAGE_JOBS) return;
  }
}

/** The limit of all jobs would reject every later job too. */
function isAboutOneJob(error: unknown): boolean {
  if (!(error instanceof MmmqError) || error.message.includes('maxJobs')) return false;
  return error.code === ErrorCode.QUEUE_LIMIT || error.code === ErrorCode.INVALID_VALUE;
}

function leaveOut(run: Run, id: string, reason: string): void {
  run.report.notCopied += 1;
  addProblem(run, `job ${id} was not copied: ${reason}`);
}

function addProblem({ report: { problems } }: Run, problem: string): void {
  if (problems.length < MAX_PROBLEMS && !problems.includes(problem)) problems.push(problem);
}

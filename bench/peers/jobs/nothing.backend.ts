import { EventEmitter } from 'node:events';
import { QueueKeys, type BackendFactory, type IQueueBackend, type JobJson, type KeysMap } from 'bullmq';

/** The jobs between their add and their take. */
class Line {
  private jobs: JobJson[] = [];
  private next = 0;
  private lastId = 0;
  private wake: (() => void) | undefined;

  add(job: JobJson): string {
    job.id = String((this.lastId += 1));
    this.jobs.push(job);
    this.endWait();
    return job.id;
  }

  /** In the format of `moveToActive`: the job, its id, and two delays. */
  take(): unknown[] {
    const job = this.jobs[this.next];
    if (job === undefined) return [undefined, undefined, 0, 0];
    this.next += 1;
    if (this.next === this.jobs.length) [this.jobs, this.next] = [[], 0];
    return [job, job.id, 0, 0];
  }

  /** Serves one worker at a time. */
  async wait(): Promise<void> {
    if (this.jobs.length === 0) await new Promise<void>((resolve) => (this.wake = resolve));
  }

  endWait(): void {
    this.wake?.();
    this.wake = undefined;
  }
}

/** Only what a queue and a worker call for jobs that succeed. It has no states, locks, events or I/O. */
class NothingBackend extends EventEmitter {
  readonly keys: KeysMap;
  readonly minimumBlockTimeout = 0.001;
  closing: Promise<void> | undefined;

  constructor(
    readonly qualifiedName: string,
    private readonly line: Line,
  ) {
    super();
    this.keys = new QueueKeys().getKeys(qualifiedName);
  }

  toKey(type: string): string {
    return `${this.qualifiedName}:${type}`;
  }

  async waitUntilReady(): Promise<void> {}

  async setQueueMeta(): Promise<void> {}

  async addJob(job: JobJson): Promise<string> {
    return this.line.add(job);
  }

  async addJobs(entries: readonly { readonly job: JobJson }[]): Promise<string[]> {
    return entries.map(({ job }) => this.line.add(job));
  }

  async waitForJob(): Promise<null> {
    await this.line.wait();
    return null;
  }

  async moveToActive(): Promise<unknown[]> {
    return this.line.take();
  }

  async moveToCompleted(
    _job: unknown,
    _value: unknown,
    _removal: unknown,
    _token: string,
    fetchNext: boolean,
  ): Promise<{ result: unknown[] | undefined; finishedOn: number }> {
    return { result: fetchNext ? this.line.take() : undefined, finishedOn: Date.now() };
  }

  async extendLocks(): Promise<string[]> {
    return [];
  }

  async moveStalledJobsToWait(): Promise<string[]> {
    return [];
  }

  async disconnectBlocking(): Promise<void> {
    this.line.endWait();
  }

  async reconnectBlocking(): Promise<void> {}

  close(): Promise<void> {
    return (this.closing ??= Promise.resolve());
  }
}

/** A baseline for one queue: it hands each job to the worker and stores nothing, so only BullMQ's classes cost time. */
export function nothingBackend(): BackendFactory {
  const line = new Line();
  return (name) => new NothingBackend(name, line) as unknown as IQueueBackend;
}

import { Listeners } from '../../../common/async/index.js';
import { isConflict, type ControlEntry, type ControlStore } from '../../../core/index.js';
import { JOBS_PREFIX, type JobRecord } from './job.record.js';

/** Older finished jobs are deleted, and their idempotency keys with them. */
export const MAX_FINISHED_JOBS = 1000;

const CANCEL_PREFIX = 'job-cancel/';

export interface StoredJob {
  readonly record: JobRecord;
  readonly version: number;
}

/**
 * The jobs in the control store. Any node adds `job/<id>`, and then only the node that runs the job changes it. Another
 * node asks for a cancellation with `job-cancel/<id>`.
 */
export class JobStore {
  /** By id. Retention asks for them once per topic. */
  private readonly runningJobs = new Map<string, JobRecord>();
  private readonly listeners: Listeners<[string]>;
  private unconfirmedKey: string | undefined;

  /** @param onRunning gets every version of a running job's record */
  constructor(
    private readonly control: ControlStore,
    private readonly onRunning: (record: JobRecord) => void,
    onError: (error: unknown) => void,
  ) {
    this.listeners = new Listeners(onError);
  }

  get running(): readonly JobRecord[] {
    return [...this.runningJobs.values()];
  }

  get all(): readonly JobRecord[] {
    return this.control.entries(JOBS_PREFIX).map(({ value }) => value as JobRecord);
  }

  /** Call it once the engine is open. */
  open(): void {
    for (const entry of this.control.entries(JOBS_PREFIX)) this.note(entry.key, entry);
    this.control.onChange((key, entry) => {
      if (key.startsWith(JOBS_PREFIX)) this.note(key, entry);
      else if (!key.startsWith(CANCEL_PREFIX)) return;
      this.listeners.emit(key.slice(key.indexOf('/') + 1));
    });
  }

  /** Calls the listener with a job's id after any node has changed or cancelled it. */
  onChange(listener: (id: string) => void): () => void {
    return this.listeners.add(listener);
  }

  get(id: string): StoredJob | undefined {
    const entry = this.control.get(JOBS_PREFIX + id);
    return entry && { record: entry.value as JobRecord, version: entry.version };
  }

  /**
   * A restart may find a record whose put failed. Deleting it first keeps a repeated request from making two jobs.
   * @returns false if a job has this id already
   */
  async add(record: JobRecord): Promise<boolean> {
    if (this.unconfirmedKey !== undefined) await this.putIfAbsent(this.unconfirmedKey, undefined);
    this.unconfirmedKey = JOBS_PREFIX + record.id;
    const isAdded = await this.putIfAbsent(this.unconfirmedKey, record);
    this.unconfirmedKey = undefined;
    return isAdded;
  }

  async requestCancel(id: string): Promise<void> {
    await this.control.put(CANCEL_PREFIX + id, true);
  }

  mustCancel(id: string): boolean {
    return this.control.get(CANCEL_PREFIX + id) !== undefined;
  }

  /** Deletes the oldest finished jobs, and the cancellations that have been carried out. */
  async prune(): Promise<void> {
    const old = this.all
      .filter(({ state }) => state !== 'running')
      .toSorted((a, b) => (a.endedAt ?? 0) - (b.endedAt ?? 0) || a.sequence - b.sequence)
      .slice(0, -MAX_FINISHED_JOBS)
      .map(({ id }) => JOBS_PREFIX + id);
    const cancellations = this.control
      .entries(CANCEL_PREFIX)
      .map(({ key }) => key)
      .filter((key) => !this.runningJobs.has(key.slice(CANCEL_PREFIX.length)));
    await Promise.all([...cancellations, ...old].map((key) => this.control.put(key, undefined)));
  }

  private note(key: string, entry: ControlEntry | undefined): void {
    const record = entry?.value as JobRecord | undefined;
    if (record?.state !== 'running') {
      this.runningJobs.delete(key.slice(JOBS_PREFIX.length));
      return;
    }
    this.runningJobs.set(record.id, record);
    this.onRunning(record);
  }

  private async putIfAbsent(key: string, value: unknown): Promise<boolean> {
    try {
      await this.control.put(key, value, { ifVersion: 0 });
      return true;
    } catch (error) {
      if (isConflict(error)) return false;
      throw error;
    }
  }
}

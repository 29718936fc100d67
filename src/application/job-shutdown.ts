import type { QueueBase, Worker } from 'bullmq';
import type { MmmqConnectionOptions } from '../bullmq/index.js';
import { clearInterval, endsWithin, setInterval } from '../common/async/index.js';

/** The time to put jobs back after `shutdownTimeoutMs`, and the shortest interval between rejections of waits. */
const MARGIN_MS = 1_000;
/** Node runs a longer timer immediately. */
const MAX_TIMER_MS = 2 ** 31 - 1;

type Client = Parameters<NonNullable<MmmqConnectionOptions['onClient']>>[0];

/** Shuts down BullMQ's objects on the connection of one application. Those on other connections stay untouched. */
export class JobShutdown {
  readonly #workers = new Map<Worker, Client>();
  readonly #others = new Set<QueueBase>();
  #rejecting: NodeJS.Timeout | undefined;

  readonly onClient = (client: Client): void => {
    const { owner, isWorker, session } = client;
    if (isWorker) this.#workers.set(owner as Worker, client);
    else this.#others.add(owner);
    session.once('close', () => (isWorker ? this.#workers : this.#others).delete(owner as Worker));
  };

  /**
   * Starts no more jobs, and waits for the active ones. The wait has a limit, because a job may end only when a
   * shutdown hook tells it to.
   * @param graceMs the limit for a worker without `shutdownTimeoutMs`
   * @returns the names of the queues whose jobs are still active
   */
  async drain(graceMs: number): Promise<string[]> {
    const busy = await Promise.all(
      Array.from(this.#workers, async ([worker, { supervisor, pauseForShutdown }]) => {
        const deadlineMs = supervisor?.startShutdownDeadline();
        const limitMs = deadlineMs === undefined ? graceMs : Math.min(deadlineMs + MARGIN_MS, MAX_TIMER_MS);
        // BullMQ ignores a second `close`, so ours would disarm the application's `close(true)`.
        return (await endsWithin(worker.closing ?? pauseForShutdown(worker), limitMs)) ? [] : [worker.name];
      }),
    );
    this.#rejecting = setInterval(() => this.#rejectWaits(), Math.max(graceMs, MARGIN_MS)).unref();
    return [...new Set(busy.flat())];
  }

  /** @param isAbandoned whether the application's own shutdown has not run, so that nothing else closes them */
  async close(isAbandoned: boolean): Promise<void> {
    clearInterval(this.#rejecting);
    if (!isAbandoned) return;
    // A worker that is closing already waits for its jobs without a limit.
    const workers = [...this.#workers.keys()].filter((worker) => worker.closing === undefined);
    await Promise.allSettled(workers.map((worker) => worker.close(true)));
    await Promise.allSettled(Array.from(this.#others, (client) => client.close()));
  }

  /** Nest waits for open requests, and one may be in `waitUntilFinished` for a job that no worker takes any more. */
  #rejectWaits(): void {
    for (const client of this.#others)
      client.emit('closing', 'the application is shutting down, and the job has not finished; it stays in its queue');
  }
}

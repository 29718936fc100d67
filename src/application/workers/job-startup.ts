import { monotonicMs, pauseInBackground } from '../../common/async/index.js';
import type { SafeLogger } from '../../common/telemetry/index.js';
import type { ManagedWorker } from './connection-types.js';
import type { JobDemand } from './job-demand.js';

const CHECK_EVERY_MS = 50;
/** A hook can wait for a job in ways that we cannot see, such as by polling its own table. */
const WARN_AFTER_MS = 30_000;

/** Holds workers back until the last startup hook has ended, or until a hook waits for one of their jobs. */
export class JobStartup {
  readonly #held = new Map<ManagedWorker, () => void>();
  #isWatching = false;
  #isOver = false;

  constructor(
    private readonly demand: JobDemand,
    private readonly logger: SafeLogger,
  ) {
    demand.watchPolls(() => true);
  }

  hold(worker: ManagedWorker): void {
    if (this.#isOver) return;
    this.#held.set(worker, worker.delayStart());
    if (!this.#isWatching) void this.#watch();
  }

  startAll(): void {
    for (const start of this.#held.values()) start();
    this.end();
  }

  /** Workers that have not started by now never will. */
  end(): void {
    this.#isOver = true;
    this.#held.clear();
    this.demand.ignorePolls();
  }

  async #watch(): Promise<void> {
    this.#isWatching = true;
    let warnAtMs = monotonicMs() + WARN_AFTER_MS;
    while (!this.#isOver) {
      await this.demand.readStates();
      for (const [worker, start] of this.#held) {
        if (this.demand.on(worker.queue).length === 0) continue;
        this.#held.delete(worker);
        start();
      }
      if (this.#held.size > 0 && monotonicMs() >= warnAtMs) {
        warnAtMs = Infinity;
        this.logger.warn(
          'the processors are still waiting for the startup hooks to end; if a hook needs a job, await it with ' +
            'waitUntilFinished, or set jobs.startAfterHooks: false',
        );
      }
      await pauseInBackground(CHECK_EVERY_MS);
    }
  }
}

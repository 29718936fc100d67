import { AsyncLocalStorage } from 'node:async_hooks';
import type { QueueBase } from 'bullmq';
import type { Lifecycle, Part } from '../../common/lifecycle/index.js';
import type { SafeLogger } from '../../common/telemetry/index.js';
import type { MmmqSettings } from '../mmmq.settings.js';
import type { Client, ManagedWorker } from './connection-types.js';
import { JobDemand } from './job-demand.js';
import { JobShutdown } from './job-shutdown.js';
import { JobStartup } from './job-startup.js';

/** Starts and stops BullMQ's objects on the connection of one application. Those on others stay untouched. */
export class JobWorkers implements Part {
  readonly demand: JobDemand = new JobDemand();
  readonly #workers = new Set<ManagedWorker>();
  readonly #others = new Set<QueueBase>();
  readonly #inShutdownHook = new AsyncLocalStorage<true>();
  readonly #startup: JobStartup | undefined;
  #shutdown: JobShutdown | undefined;
  #advisesOnFailure: boolean;

  constructor(
    private readonly lifecycle: Lifecycle,
    private readonly settings: MmmqSettings,
    private readonly logger: SafeLogger,
  ) {
    const startAfterHooks = settings.jobs?.startAfterHooks;
    this.#startup = startAfterHooks === true ? new JobStartup(this.demand, logger) : undefined;
    this.#advisesOnFailure = startAfterHooks === undefined;
  }

  readonly onClient = ({ owner, session, managed }: Client): void => {
    session.once('close', () => (managed === undefined ? this.#others.delete(owner) : this.#workers.delete(managed)));
    if (managed === undefined) return void this.#others.add(owner);
    this.#workers.add(managed);
    this.#startup?.hold(managed);
  };

  onFailed(queue: string): void {
    if (!this.#advisesOnFailure) return;
    this.#advisesOnFailure = false;
    this.logger.warn(
      `a job of ${queue} has failed before the startup hooks have ended, so what it uses may not be ready; to start ` +
        "the processors after those hooks, set defaults: '0.7' or jobs.startAfterHooks: true",
    );
  }

  start(): void {
    this.#advisesOnFailure = false;
    this.#startup?.startAll();
  }

  async stop(): Promise<void> {
    const { jobs, local } = this.settings;
    this.#startup?.end();
    if (jobs?.drainBeforeHooks === false) return;
    this.demand.watchPolls(() => this.#inShutdownHook.getStore() === true);
    this.#shutdown = new JobShutdown(this.#workers, this.demand, local.broker.shutdownGraceMs, this.logger);
    await this.#shutdown.drain();
  }

  aroundHooks(callHooks: () => Promise<void>): Promise<void> {
    return this.#shutdown === undefined ? callHooks() : this.#inShutdownHook.run(true, callHooks);
  }

  async close(): Promise<void> {
    this.#shutdown?.end();
    this.#shutdown = undefined;
    this.#inShutdownHook.disable();
    this.demand.ignorePolls();
    // Otherwise the application's own shutdown has closed them.
    if (!this.lifecycle.hasFailed) return;
    // A worker that is closing already waits for its jobs without a limit.
    const open = [...this.#workers].filter(({ worker }) => worker.closing === undefined);
    await Promise.allSettled(open.map(({ worker }) => worker.close(true)));
    await Promise.allSettled(Array.from(this.#others, (client) => client.close()));
  }
}

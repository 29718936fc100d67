import type { LoggerService } from '@nestjs/common';
import { Loop, unreferencedClock, WaitEnd } from '../../../foundation/common/async/index.js';
import { errorMessage, type Engine, type Leadership, whenShared } from '../../../foundation/core/index.js';
import type { DeadLetterLogs } from '../dead-letters/index.js';
import { Role } from '../role.js';
import { TASKS_ROLE, type TaskPlacement } from './task-placement.js';
import { TaskLeader } from './task.leader.js';
import type { TaskRunner, TaskRuntime } from './task.runner.js';
import type { TaskStore } from './task.store.js';

/** Nodes come and go without a change of a task. */
const PLACE_EVERY_MS = 1_000;

export type ExecutorRuntime = Omit<TaskRuntime, 'isLeader' | 'absenceOf' | 'obstacleIn' | 'onAwaitsNode'>;

export interface TaskExecutorDependencies {
  readonly engine: Pick<Engine, 'lead' | 'refresh' | 'isShared' | 'onShared'>;
  readonly store: TaskStore;
  readonly logs: DeadLetterLogs;
  readonly placement: TaskPlacement;
  readonly logger: Pick<LoggerService, 'warn'>;
  readonly runtime: () => ExecutorRuntime;
}

/** Runs this node's share of the tasks: those of the role `jobs`, and those that its holder has delegated here. */
export class TaskExecutor {
  private readonly role: Role;
  private readonly placing = new Loop(() => (this.lastPlacement = this.place()), {
    clock: unreferencedClock,
    onFailure: (error, previous) => {
      if (previous === undefined) this.deps.logger.warn(`cannot hand a task to another node (${errorMessage(error)})`);
      return PLACE_EVERY_MS;
    },
  });
  private lastPlacement: Promise<unknown> = Promise.resolve();
  private isStarted = false;
  private leader: TaskLeader | undefined;
  private delegate: TaskLeader | undefined;

  constructor(private readonly deps: TaskExecutorDependencies) {
    this.role = new Role(deps.engine, TASKS_ROLE, deps.logger);
  }

  /** By task id. Undefined unless this node runs tasks. */
  get problems(): Record<string, string | undefined> | undefined {
    const runners = [...(this.leader?.runners ?? []), ...(this.delegate?.runners ?? [])];
    return runners.length === 0 ? undefined : Object.fromEntries(runners.map(([id, { problem }]) => [id, problem]));
  }

  runnerOf(id: string): TaskRunner | undefined {
    return this.delegate?.runners.get(id) ?? this.leader?.runners.get(id);
  }

  /** Only the first call counts. */
  start(): void {
    if (this.isStarted || this.placing.signal.aborted) return;
    this.isStarted = true;
    const { engine, store, placement } = this.deps;
    this.role.offer((leadership) => this.lead(leadership));
    const wake = (): void => this.placing.wake();
    const place = (): void => this.placing.start();
    for (const unsubscribe of [store.onChange(wake), placement.onChange(wake), whenShared(engine, place)])
      this.placing.signal.addEventListener('abort', unsubscribe);
  }

  /** Leaves the tasks running for another node. */
  async stop(): Promise<void> {
    void this.placing.stop();
    await Promise.all([this.leader?.stop(), this.delegate?.stop()]);
  }

  /** Hands the role over. Call it after {@link stop}. */
  leave(): Promise<void> {
    return this.role.leave();
  }

  private lead(leadership: Leadership): void {
    if (this.placing.signal.aborted) return;
    void this.leader?.stop();
    this.leader = this.leaderOf(this.releasedAfterPlacement(leadership), (dispatcher) =>
      this.deps.placement.isForLeader(dispatcher),
    );
    this.leader.start();
    this.placing.wake();
  }

  /** The next holder of the role must see a delegation in progress. Otherwise it sends beside the delegate. */
  private releasedAfterPlacement(leadership: Leadership): Leadership {
    const release = (): void => leadership.release();
    return {
      revoked: leadership.revoked,
      isHeld: () => leadership.isHeld(),
      release: () => void this.lastPlacement.then(release, release),
    };
  }

  private async place(): Promise<number> {
    const { store, placement } = this.deps;
    const dispatchers = new Set(store.running.map(({ dispatcher }) => dispatcher));
    const isHere = (dispatcher: string): boolean => placement.isDelegatedHere(dispatcher);
    if (this.delegate === undefined && [...dispatchers].some(isHere)) {
      this.delegate = this.leaderOf({ revoked: new WaitEnd(), isHeld: () => true, release: () => undefined }, isHere);
      this.delegate.start();
    }
    for (const dispatcher of dispatchers) await this.handOverIfAwaited(dispatcher);
    this.leader?.wake();
    this.delegate?.wake();
    await placement.update(this.leader?.isActive === true ? dispatchers : undefined);
    return PLACE_EVERY_MS;
  }

  /** Each waiting task has committed its progress, so the next node repeats no message. */
  private async handOverIfAwaited(dispatcher: string): Promise<void> {
    const { store, placement } = this.deps;
    const runners = store.running.filter((task) => task.dispatcher === dispatcher).map(({ id }) => this.runnerOf(id));
    const topics = runners.flatMap((runner) => runner?.awaitedTopic ?? []);
    if (topics.length < runners.length) return;
    const [node] = topics.flatMap((topic) => placement.receiverOf(dispatcher, topic) ?? []);
    if (node === undefined) return;
    for (const runner of runners) runner?.release();
    await placement.handOver(dispatcher, node);
  }

  private leaderOf(leadership: Leadership, selects: (dispatcher: string) => boolean): TaskLeader {
    const { engine, store, logs, placement, runtime } = this.deps;
    const routing: Omit<TaskRuntime, keyof ExecutorRuntime | 'isLeader'> = {
      absenceOf: (dispatcher) => placement.absenceOf(dispatcher),
      obstacleIn: (dispatcher, topic) => placement.obstacleIn(dispatcher, topic),
      onAwaitsNode: () => this.placing.wake(),
    };
    return new TaskLeader(leadership, { engine, store, logs, selects, runtime: { ...runtime(), ...routing } });
  }
}

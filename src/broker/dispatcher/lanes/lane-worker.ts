import { WaitEnd } from '../../../common/async/index.js';
import { WorkerState } from '../dispatcher-worker.state.js';
import { ClaimEnded, logger, Stopped, Superseded } from '../dispatcher.runtime.js';
import { isHalted } from '../directives.js';
import { newCounters, type Problem, type WorkerStatus } from '../subscription.js';
import { TopicWorker, type WorkerDependencies } from '../topic-worker.js';
import { GroupCommit } from './group-commit.js';
import { LaneDelivery, type LaneOwner } from './lane-delivery.js';
import { LaneScanner } from './lane-scanner.js';
import type { LaneOrder } from './lane-state.js';
import type { Lane, LaneTable, Progress } from './lane-table.js';

/** A failing consumer may fail a thousand lanes of a topic in the same way. */
const MAX_LOGGING_LANES = 10;

/**
 * Delivers one topic concurrently: in order per key, or in no order.
 *
 * One loop reads the log and starts a {@link LaneDelivery} for each lane that is ready. A lane sends nothing until its
 * last verdict is durable, so a crash never repeats a message of a key after a later one.
 */
export class LaneWorker extends TopicWorker implements LaneOwner {
  readonly counters = newCounters();
  waits = new WaitEnd();

  private readonly scanner: LaneScanner;
  private readonly commits = new GroupCommit(() => this.writeCheckpoint());
  /** The deliveries that have failed and are not finished, oldest first. */
  private readonly stuck = new Map<Lane, LaneDelivery>();
  private table: LaneTable | undefined;
  private durable: Omit<Progress, 'state'> | undefined;
  private lastFailed: LaneDelivery | undefined;
  private isLooping = false;
  /** The deliveries that have started and not ended. */
  private running = 0;
  /** How many of the loop and the deliveries are not in a backoff. */
  private working = 0;
  private ending: Promise<void> | undefined;
  private onEnded: (() => void) | undefined;

  constructor(deps: WorkerDependencies, order: LaneOrder) {
    super(deps);
    this.scanner = new LaneScanner(this.deps, order, this.counters);
  }

  get status(): WorkerStatus {
    const { durable, state, retrier } = this;
    const stuck = Array.from(this.stuck.values(), (delivery) => delivery.asStuck).sort((a, b) => a.offset - b.offset);
    if (retrier.isStuck && stuck.length === 0)
      stuck.push({ offset: durable?.nextOffset ?? 0, attempts: 0, nextTryAt: retrier.nextTryAt });
    const isWindowFull = this.table?.isFull === true && state === WorkerState.BACKING_OFF;
    return { state: isWindowFull ? 'window-full' : state, problem: this.problem, stuck, progress: durable };
  }

  isOpenHead(offset: number): boolean {
    return this.table?.isOpenHead(offset) ?? false;
  }

  hasFinished(offset: number): boolean {
    return this.table?.hasFinished(offset) ?? false;
  }

  nudge(offset?: number): void {
    this.retrier.endWait();
    for (const { lane, retrier } of this.stuck.values())
      if (offset === undefined || this.isSkippedWith(offset, lane)) retrier.endWait();
    const { waits } = this;
    if (!this.isStopping) this.waits = new WaitEnd();
    waits.end();
    this.wake();
  }

  setBackingOff(isBackingOff: boolean): void {
    this.addWorking(isBackingOff ? -1 : 1);
  }

  commitHead(lane: Lane): Promise<void> {
    this.table?.finish(lane);
    return this.commits.commit();
  }

  onStuck(delivery: LaneDelivery): boolean {
    const isNew = !this.stuck.has(delivery.lane);
    this.stuck.set(delivery.lane, delivery);
    this.lastFailed = delivery;
    return this.stuck.size <= MAX_LOGGING_LANES || (!isNew && !delivery.isQuiet);
  }

  protected get state(): WorkerState {
    if (this.working > 0) return WorkerState.DRAINING;
    if (this.isLooping || this.running > 0) return WorkerState.BACKING_OFF;
    if (this.isStopping) return WorkerState.STOPPED;
    return isHalted(this.deps.group.directives) ? WorkerState.PAUSED : WorkerState.IDLE;
  }

  protected get nextOffset(): number | undefined {
    return this.durable?.nextOffset;
  }

  protected override get problem(): Problem | undefined {
    const [own, ofLane] = [this.retrier.problem, this.lastFailed?.retrier.problem];
    return (ofLane?.atMs ?? -1) >= (own?.atMs ?? 0) ? ofLane : own;
  }

  protected wake(): void {
    if (this.isLooping || this.isStopping) return;
    this.isLooping = true;
    void this.loop();
  }

  protected ended(): Promise<void> {
    if (this.state === WorkerState.STOPPED) return Promise.resolve();
    return (this.ending ??= new Promise((resolve) => (this.onEnded = resolve)));
  }

  protected onStopping(): void {
    this.nudge();
    this.checkEnded();
  }

  /** The offset to skip now. A move comes first. */
  private get skipped(): number | undefined {
    const { move, skips } = this.deps.group.directives;
    return skips.size === 0 || move !== undefined ? undefined : skips.get(this.deps.topicQueue.topic);
  }

  /** A deleted head goes too, because the skipped message may wait behind it. */
  private isSkippedWith(offset: number | undefined, { head }: Lane): boolean {
    return offset !== undefined && (head === offset || head < this.deps.topicQueue.firstOffset);
  }

  private async loop(): Promise<void> {
    this.addWorking(1);
    try {
      for (let step = this.nextStep(); step !== undefined; step = this.nextStep()) await step;
    } catch (error) {
      this.unwind(error);
    } finally {
      // There is no await since `nextStep` found nothing to do, so no message or directive is missed.
      this.isLooping = false;
      this.addWorking(-1);
    }
  }

  /** Starts every delivery that needs no wait, and then the next step. Returns undefined if there is nothing to do. */
  private nextStep(): Promise<void> | undefined {
    const { table } = this;
    const { group } = this.deps;
    if (this.isStopping) return undefined;
    if (table === undefined) return this.load();
    if (group.directives.move !== undefined) {
      const target = this.pendingMove;
      return target === undefined || this.running > 0 ? undefined : this.move(group.directives.move.id, target);
    }
    this.launchSkipped(table);
    if (!group.directives.isPaused) this.launchReady(table);
    if (this.needsRead(table)) return this.read(table);
    return table.hasSilentProgress ? this.commit() : undefined;
  }

  /** A paused worker reads only to find a message that it must skip. */
  private needsRead(table: LaneTable): boolean {
    if (!isHalted(this.deps.group.directives)) return table.hasReady || this.scanner.canRead(table);
    return (this.skipped ?? -1) >= (table.searchFrom ?? table.next) && this.scanner.canRead(table);
  }

  /** A skip needs no permit. */
  private launchSkipped(table: LaneTable): void {
    const { skipped } = this;
    if (skipped === undefined) return;
    const isWanted = (lane: Lane): boolean => this.isSkippedWith(skipped, lane);
    for (let lane = table.take(isWanted); lane !== undefined; lane = table.take(isWanted))
      this.launch(table, lane, 'skip');
  }

  private launchReady(table: LaneTable): void {
    const { permits } = this.deps.group;
    while (permits.hasFree) {
      if (!table.hasReady && table.searchFrom === undefined) this.scanner.scanHeld(table);
      this.launchSkipped(table);
      const lane = table.take();
      if (lane === undefined) return;
      permits.tryAcquire();
      this.launch(table, lane, 'send');
    }
  }

  /** Reads under a permit, which limits the memory of all topics. A lane that is then ready gets the permit. */
  private async read(table: LaneTable): Promise<void> {
    const { group } = this.deps;
    await this.retrier.forever('reading failed', async () => {
      // The directives may have changed during a backoff, and a seek must get past a message that cannot be read.
      if (!this.needsRead(table)) return;
      if (!group.permits.hasFree && this.working === 1) this.scanner.reader.clear();
      if ((await group.permits.acquireUpTo(1, { signal: this.waits })) === 0) return;
      let lane: Lane | undefined;
      try {
        if (this.needsRead(table) && (isHalted(group.directives) || !table.hasReady)) await this.scanner.read(table);
        this.launchSkipped(table);
        if (!isHalted(group.directives)) lane = table.take();
      } finally {
        if (lane === undefined) group.permits.release();
        else this.launch(table, lane, 'send');
      }
    });
    this.retrier.succeeded();
  }

  private launch(table: LaneTable, lane: Lane, action: 'send' | 'skip'): void {
    const delivery = this.stuck.get(lane) ?? new LaneDelivery(this.deps, this, this.scanner.reader, lane);
    this.running += 1;
    this.addWorking(1);
    void this.deliver(table, lane, action === 'skip' ? delivery.skip() : delivery.run());
  }

  private async deliver(table: LaneTable, lane: Lane, work: Promise<void>): Promise<void> {
    try {
      await work.catch(ignoreSuperseded);
      const { firstOffset } = this.deps.topicQueue;
      if (!lane.isFinished && lane.head < firstOffset) table.dropBelow(lane, firstOffset);
      if (lane.isFinished && this.stuck.size > 0) this.stuck.delete(lane);
      table.release(lane);
      this.launchBesideLoop(table);
    } catch (error) {
      this.unwind(error);
    } finally {
      this.running -= 1;
      this.wake();
      this.addWorking(-1);
    }
  }

  /** The loop may wait long: for a permit, or after a failed read that concerns other lanes. */
  private launchBesideLoop(table: LaneTable): void {
    if (this.isStopping) return;
    this.launchSkipped(table);
    if (this.retrier.nextTryAt !== undefined && !isHalted(this.deps.group.directives)) this.launchReady(table);
  }

  private async load(): Promise<void> {
    const { claim } = this.deps;
    const checkpoint = await this.retrier.forever('cannot read or create the checkpoint', () => claim.load());
    // A move replaces the progress, and must get past a head that cannot be read.
    const restored = await this.retrier.forever('reading failed', async () =>
      this.pendingMove === undefined ? await this.scanner.restoredTable(checkpoint) : undefined,
    );
    this.table = restored ?? this.scanner.emptyTable(checkpoint.nextOffset);
    const { finishedAhead } = this.table.snapshot();
    this.durable = { nextOffset: checkpoint.nextOffset, finishedAhead };
    this.retrier.succeeded();
    if (restored !== undefined || checkpoint.state === undefined || this.pendingMove !== undefined) return;
    logger.warn(`${this.logPrefix}: the stored progress does not match the order or the log; messages may be repeated`);
    await this.commit();
  }

  /** Commits even an unchanged offset, because a killed process may have written it without a sync. */
  private async move(id: string, offset: number): Promise<void> {
    const { claim, topicQueue } = this.deps;
    await this.retrier.forever('reading failed', () => claim.log.refresh());
    this.table?.dispose();
    this.stuck.clear();
    this.table = this.scanner.emptyTable(Math.min(Math.max(offset, topicQueue.firstOffset), topicQueue.nextOffset));
    await this.commit();
    this.appliedMoveId = id;
  }

  private async commit(): Promise<void> {
    await this.retrier.forever('the commit failed', () => this.commits.commit());
    this.retrier.succeeded();
  }

  private async writeCheckpoint(): Promise<void> {
    const { finishedAhead, ...checkpoint } = (this.table as LaneTable).snapshot();
    await this.deps.claim.commit(checkpoint);
    this.durable = { nextOffset: checkpoint.nextOffset, finishedAhead };
  }

  /** A closed log stops all lanes, like a shutdown. */
  private unwind(error: unknown): void {
    if (!(error instanceof Stopped)) throw error;
    if (error instanceof ClaimEnded) this.loseClaim();
    else this.end();
  }

  private addWorking(change: 1 | -1): void {
    this.working += change;
    if (change === 1 && this.working === 1) this.deps.group.activity.enter();
    if (this.working > 0) return;
    this.scanner.reader.clear();
    this.deps.group.activity.leave();
    this.checkEnded();
  }

  private checkEnded(): void {
    if (this.state !== WorkerState.STOPPED) return;
    this.table?.dispose();
    this.onEnded?.();
  }
}

function ignoreSuperseded(error: unknown): void {
  if (!(error instanceof Superseded)) throw error;
}

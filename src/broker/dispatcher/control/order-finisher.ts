import { backoffMs, WaitEnd, type Backoff, type Clock } from '../../../common/async/index.js';
import { errorMessage, type Engine } from '../../../core/index.js';
import type { TopicQueue, TopicQueueService } from '../../topic-queue/index.js';
import type { Dispatcher } from '../dispatcher.js';
import { logger } from '../dispatcher.logger.js';
import type { DispatcherRecords } from './dispatcher-records.js';

const POLLING: Backoff = { initialMs: 2, maxMs: 500 };

/**
 * Deletes the record of a move or a skip once the checkpoints show that it has been carried out. It polls them, because
 * the workers may run on other nodes. It runs only while such a record exists.
 */
export class OrderFinisher {
  private readonly stopping = new WaitEnd();
  private readonly watching = new Set<Dispatcher>();

  constructor(
    private readonly engine: Pick<Engine, 'checkpoints'>,
    private readonly topicQueues: Pick<TopicQueueService, 'topicQueue'>,
    private readonly records: DispatcherRecords,
    private readonly clock: Clock,
  ) {}

  /** Call it after the dispatcher's orders have changed. */
  watch(dispatcher: Dispatcher): void {
    if (this.watching.has(dispatcher)) return;
    this.watching.add(dispatcher);
    void this.poll(dispatcher);
  }

  stop(): void {
    this.stopping.end();
  }

  private hasWork({ currentRun }: Dispatcher): boolean {
    if (currentRun === undefined || this.stopping.aborted) return false;
    return currentRun.orders.move !== undefined || currentRun.orders.skips.size > 0;
  }

  private async poll(dispatcher: Dispatcher): Promise<void> {
    let hasLogged = false;
    for (let round = 1; this.hasWork(dispatcher); round += 1) {
      await this.clock.sleep(backoffMs(round, POLLING), this.stopping);
      try {
        if (this.hasWork(dispatcher)) await this.finish(dispatcher);
      } catch (error) {
        if (!hasLogged)
          logger.error(
            `dispatcher ${dispatcher.name}: cannot finish a seek or skip (${errorMessage(error)}); retrying`,
          );
        hasLogged = true;
      }
    }
    this.watching.delete(dispatcher);
  }

  private async finish(dispatcher: Dispatcher): Promise<void> {
    const { name, currentRun: run } = dispatcher;
    if (run === undefined) return;
    const { move, skips } = run.orders;
    // A worker with an attempt in flight may still leave a checkpoint that looks right.
    const isApplied = [...run.workers.values()].every((worker) => worker.pendingMove === undefined);
    const checkpoints = new Map<string, number>();
    for (const { dispatcher: owner, topic, nextOffset, isInvalid } of await this.engine.checkpoints())
      if (owner === name && isInvalid !== true) checkpoints.set(topic, nextOffset);

    /** An order for a topic that the dispatcher no longer delivers is void. */
    const holds = (topic: string, test: (checkpoint: number, topicQueue: TopicQueue) => boolean): boolean => {
      const topicQueue = this.topicQueues.topicQueue(topic);
      if (topicQueue === undefined || !dispatcher.matches(topic)) return true;
      const checkpoint = checkpoints.get(topic);
      return checkpoint !== undefined && test(checkpoint, topicQueue);
    };
    const isAt = ([topic, offset]: [string, number]): boolean =>
      holds(topic, (checkpoint, topicQueue) => within(topicQueue, checkpoint) === within(topicQueue, offset));

    if (move !== undefined && isApplied && [...move.offsets].every(isAt)) await this.records.finishMove(name, move.id);
    for (const [topic, offset] of skips)
      if (holds(topic, (checkpoint) => checkpoint > offset)) await this.records.finishSkip(name, topic, offset);
  }
}

function within({ firstOffset, nextOffset }: TopicQueue, offset: number): number {
  return Math.min(Math.max(offset, firstOffset), nextOffset);
}

import type { Clock } from '../../common/async/index.js';
import type { TopicQueueService } from '../topic-queue/index.js';

/** What a worker needs of the broker. */
export interface WorkerRuntime {
  /** Where dead letters are appended. */
  readonly topicQueues: Pick<TopicQueueService, 'append'>;
  readonly clock: Clock;
  /** Backoff jitter, from 0 (inclusive) to 1 (exclusive). */
  readonly random: () => number;
}

/** Dependencies that the broker gives a dispatcher while the application runs. */
export interface DispatcherRuntime extends WorkerRuntime {
  /** @internal the declarations leave out `join` */
  readonly topicQueues: Pick<TopicQueueService, 'append' | 'join'>;
  /** Called after each request, with its duration. It must not throw. */
  readonly onAttempt?: ((dispatcher: string, seconds: number) => void) | undefined;
}

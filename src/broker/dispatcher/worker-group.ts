import { setMaxListeners } from 'node:events';
import { Semaphore } from '../../common/async/index.js';
import { Activity } from './activity.js';
import { BatchBudget } from './batch-budget.js';
import { NO_ORDERS, type Orders } from './orders.js';
import { ResponseExcerpts } from './response-excerpts.js';

/**
 * Maximum attempts in flight per dispatcher, each on its own connection. Without a limit, a hanging consumer would hold
 * a connection for each of thousands of topics and leave no file descriptors for publishes.
 */
export const MAX_CONCURRENT_ATTEMPTS = 128;

/** What all workers of a dispatcher share. */
export interface WorkerGroup {
  readonly permits: Semaphore;
  readonly batchBudget: BatchBudget;
  /** Aborted when the shutdown grace period ends. Shared, because each controller takes almost 1 KB. */
  readonly aborting: AbortController;
  readonly activity: Activity;
  readonly excerpts: ResponseExcerpts;
  /** After a change, the affected workers must be nudged. */
  orders: Orders;
  /** Called when a worker has ended because its claim was revoked or fenced. */
  readonly onClaimLost: (topic: string) => void;
}

export function newWorkerGroup(onClaimLost: WorkerGroup['onClaimLost'] = () => undefined): WorkerGroup {
  const aborting = new AbortController();
  // Every attempt in flight may add a listener, and Node.js warns of a leak above ten.
  setMaxListeners(MAX_CONCURRENT_ATTEMPTS, aborting.signal);
  return {
    permits: new Semaphore(MAX_CONCURRENT_ATTEMPTS),
    batchBudget: new BatchBudget(),
    aborting,
    activity: new Activity(),
    excerpts: new ResponseExcerpts(),
    orders: NO_ORDERS,
    onClaimLost,
  };
}

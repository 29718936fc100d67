import type { Claim } from '../harness/claim.js';
import { backlog } from './backlog.claim.js';
import { batch } from './batch.claim.js';
import { delivery } from './delivery.claim.js';
import { diskQueue } from './disk-queue.claim.js';
import { latency } from './latency.claim.js';
import { outbox } from './outbox.claim.js';
import { publish } from './publish.claim.js';
import { stored } from './stored.claim.js';
import { topics } from './topics.claim.js';

/** Those that need nothing but a disk, and are measured where none is named. */
export const USUAL_CLAIMS: readonly Claim[] = [latency, publish, batch, delivery, backlog, stored, topics, diskQueue];

/** In the order in which they are measured. */
export const CLAIMS: readonly Claim[] = [...USUAL_CLAIMS, outbox];

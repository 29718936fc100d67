import { endsAttempt, isRead, type OperationName } from './operations.js';
import { forbidden } from './remote/protocol.js';
import { STORE_QUEUE, type Transaction } from './state/index.js';

/** Checks the other queues that an operation has reached. The error undoes it. */
export function assertMayUse(
  tx: Transaction,
  name: OperationName,
  queue: string,
  mayUse: (queue: string) => boolean,
): void {
  // The end of an attempt always reaches the job's parent. Whoever added the job was allowed to link them.
  if (endsAttempt(name) || isRead(name)) return;
  for (const other of tx.queues)
    if (other.name !== queue && other.name !== STORE_QUEUE && !mayUse(other.name)) throw forbidden(other.name);
}

import { JobRow, type OperationName, STORE_QUEUE, type Transaction } from '../model/index.js';
import { forbidden } from './protocol.js';

/**
 * Checks the queues in which an operation removes jobs. The error undoes it. What happens to a job always reaches
 * its parent, because whoever added the job was allowed to link them. An import creates such links, so it needs all
 * queues that it has looked at.
 * @param firstChange the index of the operation's first change in its commit group
 */
export function assertMayUse(
  tx: Transaction,
  name: OperationName,
  firstChange: number,
  mayUse: (queue: string) => boolean,
): void {
  const removals = tx.changeSet.changes
    .slice(firstChange)
    .filter(({ previous, next }) => previous instanceof JobRow && next === undefined);
  const reached = name === 'importJobs' ? tx.queues.map((each) => each.name) : removals.map(({ queue }) => queue);
  for (const queue of new Set([...reached, ...tx.busyQueues]))
    if (queue !== STORE_QUEUE && !mayUse(queue)) throw forbidden(queue);
}

import { Checked, OptionalChecked } from './setting.decorators.js';
import { SETTINGS } from './settings.table.js';

export const NO_QUEUES_ON_KAFKA =
  'job queues need a conditional append, which the kafka engine does not have; use the engine "file" or "postgres"';

export class QueueSettings {
  /** Whether job queues are served over HTTP. Default: only by the standalone broker, and with `queuesPath`. */
  @OptionalChecked('mmmq.broker.queues.serve')
  readonly serve?: boolean | undefined;

  /** Maximum size of a job's data, result or progress in bytes. Default 8 MiB. */
  @Checked('mmmq.broker.queues.max-data-bytes')
  readonly maxDataBytes: number = SETTINGS['mmmq.broker.queues.max-data-bytes'].default;

  /** Maximum jobs in all queues and states. Default ten million. */
  @Checked('mmmq.broker.queues.max-jobs')
  readonly maxJobs: number = SETTINGS['mmmq.broker.queues.max-jobs'].default;

  /** Maximum number of queues that hold jobs. Default 10,000. */
  @Checked('mmmq.broker.queues.max-queues')
  readonly maxQueues: number = SETTINGS['mmmq.broker.queues.max-queues'].default;

  /** Maximum jobs in one bulk or flow. Default 100,000. */
  @Checked('mmmq.broker.queues.max-bulk-jobs')
  readonly maxBulkJobs: number = SETTINGS['mmmq.broker.queues.max-bulk-jobs'].default;

  /** Maximum size of the data in one bulk or flow in bytes. Default 256 MiB. */
  @Checked('mmmq.broker.queues.max-bulk-bytes')
  readonly maxBulkBytes: number = SETTINGS['mmmq.broker.queues.max-bulk-bytes'].default;

  /** Maximum levels of a flow. Default 1,000. */
  @Checked('mmmq.broker.queues.max-flow-depth')
  readonly maxFlowDepth: number = SETTINGS['mmmq.broker.queues.max-flow-depth'].default;

  /** Maximum request body of a queue route in bytes; a larger one is rejected with 413. Default 64 MiB. */
  @Checked('mmmq.broker.queues.max-request-bytes')
  readonly maxRequestBytes: number = SETTINGS['mmmq.broker.queues.max-request-bytes'].default;

  /** Maximum long polls of BullMQ clients, and again of plain takes; further ones get 429. Default 5,000. */
  @Checked('mmmq.broker.queues.max-long-polls')
  readonly maxLongPolls: number = SETTINGS['mmmq.broker.queues.max-long-polls'].default;
}

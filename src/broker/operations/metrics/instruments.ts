import type { Counter, Gauge, Histogram, Registry } from 'prom-client';

export type PromClient = typeof import('prom-client');

const BUCKETS = [0.0005, 0.001, 0.0025, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1, 2.5, 5, 10, 30];

/** The broker's metrics. docs/reference/metrics.md describes them. */
export class Instruments {
  readonly published = this.counter('published_total', 'Messages stored, without dead letters.', 'topic');
  readonly refused = this.counter('publish_refused_total', 'Publish requests that failed.', 'status');
  readonly publishSeconds = this.histogram('publish_seconds', 'Time from a publish request to its response.');
  readonly syncSeconds = this.histogram('sync_seconds', 'Time to write and sync one group commit.');
  readonly topics = this.gauge('topics', 'Topics, including dead-letter topics.');
  readonly storageBytes = this.gauge('storage_bytes', 'Size of the stored messages.', 'topic');
  readonly freeBytes = this.gauge('storage_free_bytes', 'Space left for messages.');
  readonly problems = this.gauge('storage_problems', 'Reasons why publishes are rejected, such as a full disk.');
  readonly deletedBytes = this.counter('retention_deleted_bytes_total', 'Bytes deleted by retention and purges.');
  readonly deletedUndelivered = this.counter('retention_undelivered_total', 'Deleted messages that were still needed.');
  readonly delayedPending = this.gauge('delayed_pending', 'Delayed messages that are not in their topics yet.');
  readonly delayedLate = this.gauge('delayed_late_seconds', 'How long the earliest delayed message is overdue.');
  readonly schedulesLate = this.gauge('schedules_late_seconds', 'How long the earliest schedule is overdue.');
  readonly scheduleFailing = this.gauge(
    'schedule_failing_seconds',
    'How long a schedule has been failing.',
    'schedule',
    'cause',
  );
  readonly cronOverdue = this.gauge(
    'cron_overdue_seconds',
    'How long the run of a cron method is overdue.',
    'schedule',
  );
  readonly scheduleConflict = this.gauge('schedule_conflict', '1 if nodes define a schedule differently.', 'schedule');
  readonly deliveries = this.counter('deliveries_total', 'Results of deliveries.', 'dispatcher', 'outcome');
  readonly clusterDeliveries = this.counter(
    'cluster_deliveries_total',
    'Results of deliveries on each live node.',
    'node_id',
    'dispatcher',
    'outcome',
  );
  readonly deliverySeconds = this.histogram('delivery_seconds', 'Time of one request to a consumer.', 'dispatcher');
  readonly lag = this.gauge('lag_messages', 'Unfinished messages.', 'dispatcher', 'topic');
  readonly lagSeconds = this.gauge('lag_seconds', 'Age of the oldest unfinished message.', 'dispatcher');
  readonly paused = this.gauge('dispatcher_paused', '1 if the dispatcher is paused.', 'dispatcher');
  readonly stuck = this.gauge('stuck_topics', 'Topics whose next message has failed.', 'dispatcher');
  readonly stuckSeconds = this.gauge(
    'stuck_message_seconds',
    'How long the longest stuck message has failed or run.',
    'dispatcher',
    'topic',
    'cause',
  );
  readonly stuckOffset = this.gauge(
    'stuck_message_offset',
    'Offset of the longest stuck message.',
    'dispatcher',
    'topic',
  );
  readonly waitingRetries = this.gauge('waiting_retries', 'Messages that wait for a retry.', 'dispatcher');
  readonly overdueCalls = this.gauge(
    'overdue_calls',
    'Calls that are still running after their timeout.',
    'dispatcher',
  );
  readonly abandonedCalls = this.counter(
    'abandoned_calls_total',
    'Listener calls that never returned.',
    'node_id',
    'dispatcher',
  );
  readonly deadLettersOpen = this.gauge('dead_letters_open', 'Unresolved dead letters.', 'dispatcher');
  readonly queues = this.gauge('queues', 'Job queues.');
  readonly queueJobs = this.gauge('queue_jobs', 'Stored jobs.', 'queue', 'state');
  readonly queueEvents = this.counter('queue_events_total', 'Jobs added or finished on all nodes.', 'queue', 'event');
  readonly queueWaiting = this.gauge('queue_waiting_seconds', 'Longest wait of a ready job, unless paused.', 'queue');
  readonly queuePaused = this.gauge('queue_paused', '1 if the queue is paused.', 'queue');
  readonly queueWorkers = this.gauge('queue_workers', 'Workers connected to this node.', 'queue');
  readonly nodes = this.gauge('nodes', 'Live nodes of the broker.');
  readonly nodeTopics = this.gauge('node_topics', 'Topics that this node delivers.', 'dispatcher');
  readonly nodeRole = this.gauge('node_role', '1 for each role that this node has.', 'role');

  constructor(
    private readonly prom: PromClient,
    readonly registry: Registry,
  ) {}

  private counter(name: string, help: string, ...labelNames: string[]): Counter {
    return new this.prom.Counter({ name: `mmmq_${name}`, help, labelNames, registers: [this.registry] });
  }

  private gauge(name: string, help: string, ...labelNames: string[]): Gauge {
    return new this.prom.Gauge({ name: `mmmq_${name}`, help, labelNames, registers: [this.registry] });
  }

  private histogram(name: string, help: string, ...labelNames: string[]): Histogram {
    const registers = [this.registry];
    return new this.prom.Histogram({ name: `mmmq_${name}`, help, labelNames, buckets: BUCKETS, registers });
  }
}

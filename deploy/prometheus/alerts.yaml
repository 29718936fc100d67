# Alerts for an application or a broker. The thresholds are starting points. Each runbook is a page of the manual.
# The nodes of one broker share a job. Each reports the gauges of the whole broker, so "max by (job)" alerts once.
groups:
  - name: mmmq-broker
    rules:
      - alert: MmmqDown
        expr: up{job="mmmq"} == 0
        for: 2m
        labels: { severity: critical }
        annotations:
          summary: A node does not respond. If it is the only one, publishes fail or wait in spools.
          runbook: docs/operations/troubleshooting.md#startup-and-shutdown
      - alert: MmmqRejectsPublishes
        expr: mmmq_storage_problems > 0
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: The disk is full or failing, or the engine is unreachable, so this node rejects publishes.
          runbook: docs/operations/troubleshooting.md#publishing
      - alert: MmmqDiskFillsUp
        expr: predict_linear(mmmq_storage_free_bytes[6h], 86400) < 0
        for: 1h
        labels: { severity: warning }
        annotations:
          summary: At this rate the disk is full within a day.
          runbook: docs/operations/retention.md
      - alert: MmmqPublishesFail
        expr: sum by (instance, status) (rate(mmmq_publish_refused_total[5m])) > 0
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: Publishes keep failing with status {{ $labels.status }}.
          runbook: docs/reference/http-api.md
      - alert: MmmqSlowDisk
        expr: histogram_quantile(0.99, sum by (instance, le) (rate(mmmq_sync_seconds_bucket[5m]))) > 0.5
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: Syncs take over half a second, and every publish waits for one.
          runbook: docs/internals/durability.md
      - alert: MmmqConsumerStuck
        expr: max by (job, dispatcher) (mmmq_stuck_topics) > 0 and max by (job, dispatcher) (mmmq_dispatcher_paused) == 0
        for: 10m
        labels: { severity: critical }
        annotations:
          summary: The consumer of {{ $labels.dispatcher }} keeps failing. Messages wait, and none is lost.
          runbook: docs/operations/troubleshooting.md#the-same-message-is-retried-forever
      - alert: MmmqMessageStuck
        expr: max by (job, dispatcher, topic, cause) (mmmq_stuck_message_seconds) > 300
        labels: { severity: warning }
        annotations:
          summary: >-
            A message of {{ $labels.topic }} has been stuck in {{ $labels.dispatcher }} for
            {{ $value | humanizeDuration }} ({{ $labels.cause }}). "mmmq status" names it and what to change.
          runbook: docs/operations/stuck-messages.md
      - alert: MmmqListenerAbandoned
        expr: max by (job, dispatcher) (increase(mmmq_abandoned_calls_total[15m])) > 0
        labels: { severity: warning }
        annotations:
          summary: A listener of {{ $labels.dispatcher }} never returned. It may still run beside its retry.
          runbook: docs/operations/stuck-messages.md
      - alert: MmmqLagging
        expr: max by (job, dispatcher) (mmmq_lag_seconds) > 600
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: '{{ $labels.dispatcher }} is over ten minutes behind. It may be slow, paused or not running.'
          runbook: docs/events/dispatchers.md
      - alert: MmmqDeadLetters
        expr: max by (job, dispatcher) (mmmq_dead_letters_open) > 0
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: '{{ $labels.dispatcher }} has dead letters that nobody has redriven or discarded.'
          runbook: docs/events/dead-letters.md
      - alert: MmmqCronLate
        expr: max by (job) (mmmq_schedules_late_seconds) > 300
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: A schedule or a cron method is over five minutes late. "mmmq schedules list" shows which.
          runbook: docs/events/schedules.md
      - alert: MmmqMessagesLost
        expr: increase(mmmq_deliveries_total{outcome=~"corrupt|lost_to_retention"}[15m]) > 0
        labels: { severity: critical }
        annotations:
          summary: '{{ $labels.dispatcher }} skipped messages ({{ $labels.outcome }}).'
          runbook: docs/operations/retention.md#what-holds-messages-back
  # This series exists only while a cron method runs.
  - name: mmmq-cron
    rules:
      - alert: MmmqCronOverdue
        expr: max by (job, schedule) (mmmq_cron_overdue_seconds) > 0
        labels: { severity: critical }
        annotations:
          summary: The run of {{ $labels.schedule }} is overdue, and no other run starts until it ends.
          runbook: docs/events/schedules.md#a-run-that-hangs
  # These series exist only if the broker has job queues.
  - name: mmmq-queues
    rules:
      - alert: MmmqJobsWaiting
        expr: max by (job, queue) (mmmq_queue_waiting_seconds) > 600
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: A job of queue {{ or $labels.queue "(other)" }} has been ready for over ten minutes.
          runbook: docs/jobs/operating.md#jobs-wait
      - alert: MmmqNoWorker
        expr: max by (job, queue) (mmmq_queue_waiting_seconds) > 60 and max by (job, queue) (mmmq_queue_workers) == 0
        for: 2m
        labels: { severity: critical }
        annotations:
          summary: Queue {{ or $labels.queue "(other)" }} has waiting jobs and no worker.
          runbook: docs/jobs/operating.md#jobs-wait
      - alert: MmmqJobsFailing
        expr: >-
          max by (job, queue) (rate(mmmq_queue_events_total{event="failed"}[15m]))
          > 0.1 * max by (job, queue) (rate(mmmq_queue_events_total{event="completed"}[15m]))
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: In queue {{ or $labels.queue "(other)" }}, more than one job fails for ten that complete.
          runbook: docs/jobs/operating.md#jobs-fail
      - alert: MmmqQueuePaused
        expr: max by (job, queue) (mmmq_queue_paused) > 0
        for: 1h
        labels: { severity: warning }
        annotations:
          summary: Queue {{ or $labels.queue "(other)" }} has been paused for an hour.
          runbook: docs/jobs/operating.md#a-queue-stays-paused
  # These metrics come from applications with KafkaConsumerModule.
  - name: mmmq-kafka-consumer
    rules:
      - alert: MmmqKafkaConsumerStopped
        expr: messaging_kafka_consumer_problems{code!="HELD"} > 0
        for: 5m
        labels: { severity: critical }
        annotations:
          summary: '{{ $labels.subscription }} is not consuming: {{ $labels.code }}.'
          runbook: docs/reference/kafka-consumer.md#problems
      - alert: MmmqKafkaPartitionHeld
        expr: messaging_kafka_consumer_problems{code="HELD"} > 0
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: A partition of {{ $labels.subscription }} waits for an operator.
          runbook: docs/operations/holds-and-replay.md
      - alert: MmmqKafkaDeadLetters
        expr: increase(messaging_kafka_consumer_records_total{result="dead_lettered"}[15m]) > 0
        labels: { severity: warning }
        annotations:
          summary: '{{ $labels.subscription }} wrote dead letters ({{ $labels.code }}).'
          runbook: docs/operations/holds-and-replay.md
      - alert: MmmqKafkaConsumerLagging
        expr: sum by (subscription) (messaging_kafka_consumer_lag) > 10000
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: '{{ $labels.subscription }} is over 10,000 records behind.'
          runbook: docs/operations/consumer-incidents.md
      - alert: MmmqKafkaRebalanceLoop
        expr: increase(messaging_kafka_consumer_assignments_total[15m]) > 20
        labels: { severity: warning }
        annotations:
          summary: The group of {{ $labels.subscription }} keeps rebalancing.
          runbook: docs/operations/consumer-incidents.md

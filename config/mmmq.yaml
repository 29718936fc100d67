# The settings of the mmmq broker, each with its default. A line that is left out has the same effect.
# The environment variable that is named with a setting wins over this file; a .env file in the working directory is read as well.
# MMMQ_CONFIG_FILE names another file than this one.
server:
  # Address to listen on; other machines get in only when this says so (0.0.0.0: every IPv4 address of this machine).
  # Must be a host name or an IP address, without protocol and port. Set by SERVER_HOST.
  host: 127.0.0.1
  # Port to listen on; 0 takes any free one.
  # Must be a whole number from 0 to 65535. Set by SERVER_PORT, or else PORT.
  port: 8080
  # Most connections of clients that are open at once; one more is closed unanswered.
  # Must be a whole number from 1 to 1000000. Set by SERVER_MAX_CONNECTIONS.
  max-connections: 10000
mmmq:
  broker:
    storage:
      # Directory of the messages, one sub-directory per topic; a relative path is relative to the working directory.
      # Must be a path, neither blank nor with control characters. Set by MMMQ_BROKER_STORAGE_ROOT_DIR.
      root-dir: ./data
      # Room in bytes that dead letters and checkpoints have when the disk is full and publishes are refused; 0 keeps none.
      # Must be a whole number from 0 to 1099511627776. Set by MMMQ_BROKER_STORAGE_RESERVE_BYTES.
      reserve-bytes: 4194304
    segment:
      # Size in bytes at which a segment is closed and the next one begins; its last message may pass it.
      # Must be a whole number from 1 to 1099511627776. Set by MMMQ_BROKER_SEGMENT_MAX_BYTES.
      max-bytes: 67108864
    message:
      # Largest request body of a publish in bytes; a larger one is refused with 413.
      # Must be a whole number from 1 to 8388608. Set by MMMQ_BROKER_MESSAGE_MAX_BYTES.
      max-bytes: 1048576
    batch:
      # Most messages of a publish in a batch; a larger batch is refused with 413.
      # Must be a whole number from 1 to 100000. Set by MMMQ_BROKER_BATCH_MAX_MESSAGES.
      max-messages: 10000
      # Largest request body of a publish in a batch in bytes; a larger one is refused with 413.
      # Must be a whole number from 1 to 268435456. Set by MMMQ_BROKER_BATCH_MAX_BYTES.
      max-bytes: 16777216
    pending:
      # Bytes of publishes received and not yet answered, in the whole broker; what comes above is refused with 429.
      # Must be a whole number from 1 to 1099511627776, not less than the largest message and the largest batch. Set by MMMQ_BROKER_PENDING_MAX_BYTES.
      max-bytes: 67108864
    topics:
      # Most topics; a publish that would make one more is refused with 507, and those that are there are served.
      # Must be a whole number from 1 to 10000000. Set by MMMQ_BROKER_TOPICS_MAX_COUNT.
      max-count: 100000
      # Most ids of all topics that are kept in memory, 24 to 48 bytes each; others are read back from the log when they are needed.
      # Must be a whole number from 1000000 to 1000000000. Set by MMMQ_BROKER_TOPICS_MAX_IDS.
      max-ids: 12000000

  # The cluster of dispatchers with a target. docs/kafka.md has every setting of it; it is looked at only where there is such a dispatcher.
  # kafka:
  #   cluster-id: MkU3OEVBNTcwNTJENDM2Qk
  #   bootstrap-servers: ['kafka-1.example.internal:9093']
  #   security-profile: kafka-sasl-ssl-scram-sha-512-v1
  #   credentials: {username: 'env:KAFKA_USERNAME', password: 'file:/run/secrets/kafka-password', ca: 'file:/etc/kafka/ca.pem'}
  #   provisioning: UNVERIFIED
  #   destinations:
  #     - {logical-destination-id: orders, binding-revision: orders-r1, topic: orders.v1, partitions: 12, maximum-envelope-bytes: 1000000}

  # Who gets which messages. Every dispatcher has a name, a host and patterns; the rest are defaults. Remove the first "# " of each line; what is
  # a comment even then is left out by default.
  # dispatchers:
  #   # Name of the dispatcher and of its checkpoints; no two are alike, also when case is ignored.
  #   # Must be a name spelled as a topic is, of at most 100 characters, not beginning with "dlq.".
  #   - name: order-dispatcher
  #     # The consumer; messages go to /messages below it.
  #     # Must be the http:// or https:// URL of a consumer.
  #     host: http://localhost:8081
  #     # # In the place of a host: a topic of Kafka that the messages go to.
  #     # # Must be kafka:<destination>, a destination of mmmq.kafka.
  #     # target: kafka:orders
  #     # The topics that it delivers: * is one word, ** any number of words, ? one character; put one that begins with * in quotes.
  #     # Must be a list of topic patterns, at least one.
  #     patterns: [order.**, payment.*]
  #     # Milliseconds for one attempt, from connecting to the last byte of the answer.
  #     # Must be a whole number from 1 to 2147483647.
  #     timeout-ms: 30000
  #     # How often a message is sent again after a NACK before it becomes a dead letter.
  #     # Must be a whole number from 0 to 1000.
  #     max-resends: 3
  #     backoff:
  #       # Milliseconds to wait before the first resend; each further wait is twice as long.
  #       # Must be a whole number from 1 to 86400000.
  #       initial-ms: 1000
  #       # Longest wait in milliseconds.
  #       # Must be a whole number from 1 to 86400000, not less than the first wait.
  #       max-ms: 60000
  #     # batch:
  #     #   # Most messages of one request to /messages/batch, which takes what is there; without "batch" each goes to /messages alone.
  #     #   # Must be a whole number from 1 to 1000.
  #     #   max-messages: 100
  #     #   # Largest request body of a batch in bytes; a message that is larger goes in a batch of one.
  #     #   # Must be a whole number from 1 to 16777216.
  #     #   max-bytes: 1048576

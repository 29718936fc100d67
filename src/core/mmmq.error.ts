/** Every code that an error of this package can carry. A code never changes its meaning. */
export const ErrorCode = {
  /** A value breaks a rule: a topic, a pattern, a host, a dispatcher name, an option. The caller mends the value. */
  INVALID_VALUE: 'MMMQ_INVALID_VALUE',
  /** The settings cannot be used; the application does not start. */
  INVALID_SETTINGS: 'MMMQ_INVALID_SETTINGS',
  /** A publish was refused for what it is. Repeating it unchanged is refused again. */
  REFUSED: 'MMMQ_REFUSED',
  /** The disk has no room. Nothing of the message is left in the log; the same publish succeeds once there is room. */
  DISK_FULL: 'MMMQ_DISK_FULL',
  /** The message would make one more topic than the broker may have. Nothing of it is stored; the same publish succeeds once the bound is raised. */
  TOO_MANY_TOPICS: 'MMMQ_TOO_MANY_TOPICS',
  /** The append failed and its message may or may not be found after a restart. */
  APPEND_FAILED: 'MMMQ_APPEND_FAILED',
  /** The topic takes no appends at the moment; reading goes on. */
  TOPIC_REFUSING: 'MMMQ_TOPIC_REFUSING',
  /** The broker is stopping or stopped. */
  CLOSED: 'MMMQ_CLOSED',
  /** A producer got no verdict: the broker may have stored the message or not. Producing it again under the same id is safe. */
  INDETERMINATE: 'MMMQ_INDETERMINATE',
  /** A producer could not hand its message to the broker, and it is certainly not stored there. It can be produced again later. */
  NOT_STORED: 'MMMQ_NOT_STORED',
  /** A producer has as much in memory, or in its spool, as it may have. Nothing of the message was sent. */
  PRODUCER_FULL: 'MMMQ_PRODUCER_FULL',
  /** Files say what no crash can leave behind. */
  CORRUPT: 'MMMQ_CORRUPT',
  /** The data directory is held by another process. */
  LOCKED: 'MMMQ_LOCKED',
  /** The operating system reported an error on a file. */
  IO: 'MMMQ_IO',
  /** A listener gives its message up: it becomes a dead letter at once. */
  REJECTED: 'MMMQ_REJECTED',
  /** A listener wants its message again later. */
  RETRY_LATER: 'MMMQ_RETRY_LATER',
  /** An event cannot be appended in this transaction: there is none, or it has failed already. Roll it back and run it again as a whole. */
  OUTBOX_TRANSACTION: 'MMMQ_OUTBOX_TRANSACTION',
  /** The outbox is not in this database, or its tables are not those of this version. Somebody has to mend the deployment. */
  OUTBOX_DATABASE: 'MMMQ_OUTBOX_DATABASE',
  /** An event of this id, or of this place in its aggregate's order, is there already. The transaction has failed. */
  OUTBOX_DUPLICATE: 'MMMQ_OUTBOX_DUPLICATE',
  /** More events wait than the outbox may hold. Nothing was written; the same append succeeds once the relay has caught up. */
  OUTBOX_FULL: 'MMMQ_OUTBOX_FULL',
  /** A single request to Kafka failed. Whether the broker has what it carried is said beside it. */
  KAFKA_REQUEST_FAILED: 'MMMQ_KAFKA_REQUEST_FAILED',
  /** A secret of Kafka is not where its reference says, or is none. Somebody has to mend the deployment. */
  KAFKA_SECRET_UNAVAILABLE: 'MMMQ_KAFKA_SECRET_UNAVAILABLE',
  /** A topic, or the cluster, is not what the options expect of it; the application does not start. */
  KAFKA_TOPOLOGY: 'MMMQ_KAFKA_TOPOLOGY',
  /** What is selected is not qualified, or its evidence is of something else; the application does not start. */
  KAFKA_NOT_QUALIFIED: 'MMMQ_KAFKA_NOT_QUALIFIED',
  /** The outbox is switched off in this process. */
  OUTBOX_DISABLED: 'MMMQ_OUTBOX_DISABLED',
  /** An event could not be appended for a reason of the database. The transaction has failed, and can be run again as a whole. */
  OUTBOX_APPEND_FAILED: 'MMMQ_OUTBOX_APPEND_FAILED',
  /** The contracts or the bindings of their destinations cannot be used; the application does not start. */
  INVALID_CONTRACT: 'MMMQ_INVALID_CONTRACT',
  /** An event breaks a rule of its contract. Encoding it again unchanged is refused again. */
  EVENT_REFUSED: 'MMMQ_EVENT_REFUSED',
  /** A package that is needed for this, and that an application installs itself, is not there. */
  PACKAGE_MISSING: 'MMMQ_PACKAGE_MISSING',
} as const;
export type ErrorCode = (typeof ErrorCode)[keyof typeof ErrorCode];

/** The root of every error that this package throws on purpose: a stable `code`, a message that says what to do, and the cause. */
export class MmmqError extends Error {
  constructor(
    readonly code: ErrorCode,
    message: string,
    options?: ErrorOptions,
  ) {
    super(message, options);
    this.name = new.target.name;
  }
}

/** A value breaks a rule. `what` names the value (`topic`, `pattern`, …) and `rule` says what it must be. */
export class InvalidValueError extends MmmqError {
  /** As a text; empty where there is none. */
  readonly value: string;

  /** @param value undefined where there is none, or where it may be or hold a secret */
  constructor(
    readonly what: string,
    value: unknown,
    readonly rule: string,
  ) {
    const text = value === undefined ? '' : textOf(value);
    const shown = value === undefined ? '' : ` ${JSON.stringify(text.length > 256 ? `${text.slice(0, 256)}…` : text)}`;
    super(ErrorCode.INVALID_VALUE, `${what}${shown}: ${rule}`);
    this.value = text;
  }
}

/** Not everything has one: an object without a prototype throws when it is asked, and its own error would stand for the one that is wanted. */
function textOf(value: unknown): string {
  try {
    return String(value);
  } catch {
    return typeof value;
  }
}

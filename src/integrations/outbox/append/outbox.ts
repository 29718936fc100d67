import { SafeObserver } from '../../../foundation/common/telemetry/index.js';
import type {
  EventDetails,
  EventDraft,
  EventEncoder,
  PayloadByVersion,
  UntypedEventDraft,
} from '../../../foundation/contracts/index.js';
import type { EventTracing } from '../../../foundation/publication/index.js';
import {
  callWithHandle,
  callWithoutHandle,
  type CurrentTransaction,
  currentTransactionOf,
  isTransaction,
  MarkedTransaction,
  type OutboxTransaction,
  wrongHandle,
} from '../../../foundation/transactions/index.js';
import { OutboxDisabledError, OutboxFullError, OutboxTransactionError } from './append.errors.js';
import { toAppendError, type CommittedHash } from './append.error-mapping.js';
import { appendText, appendValues, type AppendSettings } from './append.statement.js';
import { SkippedEvents } from './skipped-events.js';

type Call = [EventDetails] | [OutboxTransaction, EventDetails];

/** Identifies an appended event. */
export interface AppendedEvent {
  readonly eventId: string;
  /** Lower-case hexadecimal SHA-256 of the envelope, domain-separated. */
  readonly envelopeSha256: string;
}

/** Receives append events for metrics. An observer that throws does not affect the append. */
export interface AppendObserver {
  /** The statement succeeded. The outbox cannot see whether the transaction commits. */
  appended(logicalDestinationId: string, contractId: string): void;
  refused(code: string): void;
}

export interface OutboxDependencies {
  readonly encoder: Pick<EventEncoder, 'encode'>;
  readonly settings: AppendSettings;
  readonly committedHash: CommittedHash;
  /** @returns why appends are rejected, or undefined if they are allowed */
  readonly rejectionReason: () => string | undefined;
  readonly currentTransaction?: CurrentTransaction | undefined;
  readonly observer?: AppendObserver | undefined;
  /** Adds the active trace to an event whose draft has none. */
  readonly tracing?: Pick<EventTracing, 'traced'> | undefined;
}

/**
 * Appends events in the same transaction as the business change, so both commit or neither does. A resolved append
 * means only that the event is written *in that transaction*. It is published after the commit, at least once, and in
 * aggregate order if its contract requires that.
 */
export class Outbox {
  private readonly text: string;
  private readonly observer: SafeObserver<AppendObserver>;
  private readonly skipped = new SkippedEvents();

  /**
   * @internal
   * @param deps undefined if the outbox is disabled
   */
  constructor(private readonly deps: OutboxDependencies | undefined) {
    this.text = deps === undefined ? '' : appendText(deps.settings.schema);
    this.observer = new SafeObserver(deps?.observer);
  }

  /** Appends in the transaction that the option `currentTransaction` returns, and otherwise as with a handle. */
  append<Payloads = PayloadByVersion, Latest extends keyof Payloads = keyof Payloads>(
    draft: EventDraft<Payloads, Latest>,
  ): Promise<AppendedEvent>;
  append(draft: UntypedEventDraft): Promise<AppendedEvent>;
  /**
   * Validates the draft against its contract, serializes it and writes it. It runs two statements, and writes only
   * in the transaction that is open when it is called. Roll back after any error: a database error has already aborted
   * the transaction, and committing after a rejected draft would store the change without its event.
   * @param transaction an adapted library handle: `typeOrmTransaction(manager)`, `pgTransaction(client)`, …
   * @throws {OutboxDisabledError} the outbox is disabled in this process
   * @throws {OutboxFullError} the backlog is over a limit and `backlog.whenFull` is `refuse`; nothing was written
   * @throws {MmmqError} with code `MMMQ_EVENT_REFUSED`: the draft violates its contract; nothing was written
   * @throws {OutboxTransactionError} there is no transaction, or it has failed or ended
   * @throws {OutboxDatabaseError} the database is not the relay's, or is not migrated
   * @throws {DuplicateEventError} the id or the position in the order is already used
   * @throws {AppendFailedError} any other database error, such as a lost connection or a lock timeout
   */
  append<Payloads = PayloadByVersion, Latest extends keyof Payloads = keyof Payloads>(
    transaction: OutboxTransaction,
    draft: EventDraft<Payloads, Latest>,
  ): Promise<AppendedEvent>;
  append(transaction: OutboxTransaction, draft: UntypedEventDraft): Promise<AppendedEvent>;
  append(...call: Call): Promise<AppendedEvent> {
    if (call.length !== 1) return callWithHandle(call[0], () => this.write(call, undefined));
    return callWithoutHandle(this.deps?.currentTransaction, (current) => this.write(call, current));
  }

  private async write(call: Call, currentTransaction: CurrentTransaction | undefined): Promise<AppendedEvent> {
    if (this.deps === undefined) throw new OutboxDisabledError('append');
    const { encoder, settings, committedHash, rejectionReason, tracing } = this.deps;
    try {
      const full = rejectionReason();
      if (full !== undefined) throw new OutboxFullError(full);
      const event = encoder.encode(call.at(-1) as UntypedEventDraft);
      const errorOf = (problem: string): Error =>
        new OutboxTransactionError(event.eventId, `cannot append event ${event.eventId}: ${problem}`);
      const transaction =
        call.length === 1 ? currentTransactionOf(currentTransaction, 'OutboxModule', errorOf) : call[0];
      try {
        if (!isTransaction(transaction))
          throw wrongHandle('append', transaction, 'the result of an adapter such as pgTransaction');
        const values = appendValues(tracing?.traced(event) ?? event, settings);
        const marked = new MarkedTransaction(transaction, undefined, true);
        await marked.write((isMarked) => `${this.text} WHERE ${isMarked}`, values);
      } catch (error) {
        throw await toAppendError(event, error, settings.schema, committedHash);
      }
      this.observer.emit('appended', event.logicalDestinationId, event.contractId);
      return { eventId: event.eventId, envelopeSha256: event.envelopeSha256 };
    } catch (error) {
      this.observer.emit('refused', codeOf(error));
      this.skipped.noteRejection(error);
      throw error;
    }
  }
}

function codeOf(error: unknown): string {
  const code = (error as { code?: unknown } | null)?.code;
  return typeof code === 'string' ? code : 'UNKNOWN';
}

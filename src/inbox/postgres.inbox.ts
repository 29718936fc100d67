import { serverErrorOf } from '../common/postgres/index.js';
import type { InboxClaim, InboxConsumer, InboxPort, InboxResult } from '../consumer/index.js';
import { ErrorCode, MmmqError } from '../core/index.js';
import { guarded } from './guarded-transaction.js';
import { databaseProblem, type InboxDatabase, type Sql } from './inbox.database.js';
import type { InboxMetrics } from './inbox.metrics.js';
import type { InboxSettings } from './inbox.options.js';

type Work = (transaction: unknown) => Promise<void>;

const RESULTS = {
  NEW: { kind: 'applied' },
  DUPLICATE: { kind: 'duplicate' },
  OTHER_CONTENT: { kind: 'collision', reason: 'the inbox has applied a message with this id and other content' },
  OTHER_EFFECT: { kind: 'collision', reason: 'the inbox has applied this message with another effectVersion' },
  EXPIRED: {
    kind: 'expired',
    reason: 'the message is older than what the inbox has purged, so it may have been applied already',
  },
} as const satisfies Record<string, InboxResult>;

const CONFLICT_STATES: ReadonlySet<string | undefined> = new Set(['40001', '40P01']);
const CONFLICT_ATTEMPTS = 3;
/** Connection, rollback, resources, shutdown, lock timeout, idle timeout and a demoted primary. */
const OUTAGE_STATE = /^(08|40|53|57P|55P03|25P03|25006)/;
const LOST_CONNECTION = /Connection terminated|encountered a connection error|[Qq]uery runner (was )?already released/;
/** These do not say which connection failed. The last two are the words of `pg` and Prisma. */
const NETWORK_FAILURE =
  /\bE(CONNRESET|CONNABORTED|PIPE|TIMEDOUT|(HOST|NET)UNREACH)\b|Query read timeout|Server has closed the connection/;
const ABORTED_STATE = '25P02';
const BAD_DATA_STATE = /^22/;
const MISUSE: Readonly<Record<string, string>> = {
  [ABORTED_STATE]:
    'a statement failed and the listener went on, so PostgreSQL rolled back; rethrow it, or use a savepoint',
  MQ101: 'the listener ended its transaction itself; throw an error instead',
};

/** Records each message in the transaction of its effect. */
export class PostgresInbox implements InboxPort {
  /** The consumers of this application. It purges no others, because they may have a longer horizon. */
  readonly consumers = new Set<string>();
  /** Every library reports a successful commit of an aborted transaction, so this statement has to fail first. */
  private readonly confirmation: string;

  constructor(
    private readonly database: InboxDatabase,
    private readonly settings: Pick<InboxSettings, 'dedupeHorizonMs' | 'idleTimeoutMs'>,
    private readonly metrics?: InboxMetrics,
  ) {
    this.confirmation = `SELECT "${database.schema}".inbox_confirm()`;
  }

  register({ consumer }: InboxConsumer, contract?: Parameters<InboxPort['register']>[1]): void {
    const { dedupeHorizonMs } = this.settings;
    if (contract !== undefined && contract.sameEventRequeueHorizonMs > dedupeHorizonMs)
      throw new MmmqError(
        ErrorCode.INVALID_SETTINGS,
        `an event of ${contract.contractId} may be published again for ${contract.sameEventRequeueHorizonMs} ms, ` +
          `but the inbox forgets it after ${dedupeHorizonMs} ms; raise the option dedupeHorizonMs of InboxModule`,
      );
    this.consumers.add(consumer);
  }

  async once(claim: InboxClaim, work: Work, signal: AbortSignal): Promise<InboxResult> {
    const startMs = performance.now();
    let outcome = 'failed';
    try {
      const result = await this.attempt(claim, work, signal, 1);
      outcome = result.kind;
      return result;
    } finally {
      this.metrics?.handled(claim.consumer, outcome, (performance.now() - startMs) / 1000);
    }
  }

  private async attempt(claim: InboxClaim, work: Work, signal: AbortSignal, attempt: number): Promise<InboxResult> {
    let isClaimed = false;
    let failure: { readonly error: unknown; readonly isDisconnected: boolean } | undefined;
    try {
      return await this.database.transaction(async (sql, transaction) => {
        const result = RESULTS[await this.claim(sql, claim)];
        isClaimed = true;
        if (result.kind !== 'applied') return result;
        const { handle, end } = guarded(transaction);
        try {
          // The waits for a connection and for another claim may have been long.
          signal.throwIfAborted();
          await work(handle).finally(end);
        } catch (error) {
          // The listener may have other connections, whose failures are its own.
          failure = { error, isDisconnected: isNetworkFailure(error) && !(await isConnected(sql)) };
          throw error;
        }
        return result;
      }, this.confirmation);
    } catch (thrown) {
      // A failed rollback must not hide the listener's error.
      const error = failure === undefined ? thrown : failure.error;
      if (error instanceof MmmqError && isVerdict(error)) throw error;
      const { sqlState = '', text } = serverErrorOf(error);
      if (CONFLICT_STATES.has(sqlState) && attempt < CONFLICT_ATTEMPTS)
        return await this.attempt(claim, work, signal, attempt + 1);
      const misuse = MISUSE[sqlState];
      if (misuse !== undefined) throw new Error(misuse, { cause: thrown });
      const isDisconnected = failure?.isDisconnected ?? isNetworkFailure(error);
      const isOutage = isDisconnected || OUTAGE_STATE.test(sqlState) || LOST_CONNECTION.test(text);
      // Before the listener runs, only a value that PostgreSQL cannot store is the message's fault.
      if (!isOutage && (isClaimed || BAD_DATA_STATE.test(sqlState))) throw error;
      return { kind: 'retry', reason: `the inbox transaction failed: ${databaseProblem(error)}` };
    }
  }

  private async claim(sql: Sql, claim: InboxClaim): Promise<keyof typeof RESULTS> {
    const [row] = await sql<{ state: keyof typeof RESULTS }>`SELECT inbox_claim(
      ${claim.consumer}, ${claim.effectGeneration}::integer, ${claim.scope}, ${claim.id},
      decode(${claim.sha256}, 'hex'), ${claim.effectVersion}::integer, ${claim.contractId},
      ${claim.payloadVersion}::integer, ${claim.source}, to_timestamp(${claim.createdAtMs}::float8 / 1000),
      ${this.settings.idleTimeoutMs}) AS state`;
    return (row as NonNullable<typeof row>).state;
  }
}

function isNetworkFailure(error: unknown): boolean {
  return NETWORK_FAILURE.test(serverErrorOf(error).text);
}

function isConnected(sql: Sql): Promise<boolean> {
  return sql`SELECT 1`.then(
    () => true,
    (error: unknown) => serverErrorOf(error).sqlState === ABORTED_STATE,
  );
}

/** The listener has decided, whatever the cause of its error says. */
function isVerdict({ code }: MmmqError): boolean {
  return code === ErrorCode.REJECTED || code === ErrorCode.RETRY_LATER;
}

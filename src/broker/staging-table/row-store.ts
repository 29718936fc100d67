import { type CommittedMessage, ErrorCode, type StagedPublisher, type StagedRow } from '../../foundation/core/index.js';
import type { QueueCall, StoredNode } from '../../jobs/queues/model/index.js';
import { callsOf } from '../../foundation/transactions/index.js';
import type { BrokerQueues } from '../job-queues/index.js';

/** Why a row is not stored. */
export interface RowFailure {
  readonly error: unknown;
  /** Whether another try would fail too. */
  readonly isFinal: boolean;
}

type Call = { readonly id: string; readonly key: string } & (
  { readonly message: CommittedMessage } | { readonly token: string; readonly nodes: readonly StoredNode[] }
);

/** Stores the events and jobs of committed rows, in their order. */
export class RowStore {
  /** The stored calls of the rows that had a failure. The wait for the others may outlast a receipt or an id window. */
  #storedCalls = new Set<string>();
  #jobs: QueueCall | undefined;

  constructor(
    private readonly publisher: StagedPublisher<CommittedMessage>,
    private readonly queues: BrokerQueues,
  ) {}

  /** @returns the failures by row. Every other row is stored. */
  async store(rows: readonly StagedRow[]): Promise<Map<string, RowFailure>> {
    const failures = new Map<string, RowFailure>();
    const all: Call[] = [];
    for (const row of rows) {
      await this.#callsOf(row).then(
        (calls) => calls.forEach((call) => all.push(call)),
        (error: unknown) => failures.set(row.id, { error, isFinal: true }),
      );
    }
    const open = all.filter(({ key }) => !this.#storedCalls.has(key));
    const messages = open.filter((call) => 'message' in call);
    const adds = open.filter((call) => 'nodes' in call);
    const outcomes = await Promise.all([
      this.publisher.publish(messages.map(({ message }) => message)),
      this.#add(adds),
    ]);
    const failed = new Set<string>();
    for (const [index, outcome] of outcomes.flat().entries()) {
      if (outcome.status === 'fulfilled') continue;
      const { id, key } = (messages[index] ?? adds[index - messages.length]) as Call;
      const isFinal = outcome.reason?.code === ErrorCode.REFUSED;
      if (failures.get(id)?.isFinal !== false) failures.set(id, { error: outcome.reason, isFinal });
      failed.add(key);
    }
    this.#storedCalls = new Set(all.flatMap(({ id, key }) => (failures.has(id) && !failed.has(key) ? key : [])));
    return failures;
  }

  /** A damaged row stores none of its calls. */
  async #callsOf(row: StagedRow): Promise<Call[]> {
    const calls = callsOf(row);
    const protocol = calls.some((call) => 'jobs' in call) ? await this.queues.code() : undefined;
    return calls.map((call, index) => {
      const place = { id: row.id, key: `${row.id}.${index}` };
      if ('message' in call) return { ...place, message: this.publisher.parse(Buffer.from(call.message)) };
      return { ...place, token: call.token, nodes: protocol?.storedNodes(call.jobs) ?? [] };
    });
  }

  #add(
    adds: readonly (Call & { token: string; nodes: readonly StoredNode[] })[],
  ): Promise<PromiseSettledResult<unknown>[]> {
    const client = adds.length === 0 ? undefined : this.#client();
    return Promise.allSettled(
      adds.map(({ nodes, token }) => client?.then((call) => call('addOnce', nodes[0]?.queue ?? '', nodes, token))),
    );
  }

  /** The sizes were checked before the commit, perhaps with higher limits. Full queues make a row wait. */
  async #client(): Promise<QueueCall> {
    if (this.#jobs !== undefined) return this.#jobs;
    const { ANY_AGE, HIGHEST_LIMITS } = await import('../../jobs/queues/model/index.js');
    const { maxJobs, maxQueues } = await this.queues.limits();
    const access = await this.queues.queues();
    return (this.#jobs ??= access.client({ limits: { ...HIGHEST_LIMITS, maxJobs, maxQueues, ages: ANY_AGE } }));
  }
}

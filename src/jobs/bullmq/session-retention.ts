import type { WorkerOptions } from 'bullmq';
import { endsWithin, inBackground } from '../../foundation/common/async/index.js';
import {
  ANY_AGE,
  clockDoubtMs,
  FINISHED_STATES,
  type KeepRule,
  quietSinceOf,
  REMOVAL_OPTIONS,
  removesJobs,
  type RetentionAges,
  type RetentionRule,
  type RetentionRules,
} from '../queues/model/index.js';
import type { ConnectionSettings, Retention } from './connection.options.js';
import { RetentionTimer, type SweepingClient } from './retention-timer.js';

/** A worker that finishes jobs stores its rules again this often, as `obliterate` or another deploy changes them. */
const RENEW_MS = 60_000;
/** A worker with its own option spares the jobs that finish within this time. Each renewal extends it. */
const SPARE_MS = 5 * RENEW_MS;
/** How long a closing worker waits for its rules to be stored. A store that fails must not hold up a shutdown. */
const STOP_WAIT_MS = 2_000;
const MS_PER_SECOND = 1_000;

export type WorkerRemoval = Pick<WorkerOptions, keyof Retention>;

/** One BullMQ object's part in removing finished jobs on time. See docs/jobs/options.md. */
export class SessionRetention {
  readonly #rules: RetentionRules;
  readonly #since = Date.now();
  #timer: RetentionTimer | undefined;
  #renewAt = 0;
  #isStored = false;
  #storing: Promise<unknown> | undefined;
  /** Undefined until its queue's finished jobs have shown a worker whether the clock may be ahead since startup. */
  #history: { readonly quietSince?: number | undefined } | undefined;

  /** @param worker the object's options, if it is a worker that takes jobs */
  constructor(
    private readonly client: SweepingClient,
    private readonly settings: ConnectionSettings,
    private readonly queue: string,
    private readonly worker: WorkerRemoval | undefined,
  ) {
    const { removeOnComplete, removeOnFail } = settings.retention;
    this.#rules = { completed: ruleOf(removeOnComplete), failed: ruleOf(removeOnFail) };
    if (worker === undefined || (removeOnComplete.age ?? removeOnFail.age) === undefined) this.#history = {};
  }

  get ages(): RetentionAges {
    const { completed, failed } = this.#rules;
    // A broker applies the stored rule by itself. Elsewhere, a deploy may have ended that rule.
    const followsBroker = 'url' in this.settings.location && !this.settings.hasRetention;
    return followsBroker ? ANY_AGE : { completed: completed.age, failed: failed.age };
  }

  start(store: object): void {
    // A token may allow only some queues. So a worker sweeps its own, and the broker all others.
    const isOnBroker = 'url' in this.settings.location;
    if (Object.values(this.#rules).some(removesJobs) && (!isOnBroker || this.worker !== undefined))
      this.#timer = RetentionTimer.join(this.client, store, this.#rules, isOnBroker ? this.queue : undefined);
    if (this.#history === undefined) void inBackground(() => this.#readHistory());
    this.#renew();
  }

  /** Waits for a write of the rules. Without it, an earlier deploy's rules would remove this worker's jobs. */
  async stop(): Promise<void> {
    this.#timer?.leave(this.client);
    if (this.#storing !== undefined) await endsWithin(this.#storing, STOP_WAIT_MS);
  }

  onFinishing(option: keyof Retention): void {
    this.#timer?.expectIn(this.settings.retention[option].age ?? Infinity);
    this.#renew();
  }

  /** The connection's option for a job that finishes now. It starts no parent, and allows for a clock that is ahead. */
  keepRule(option: keyof Retention): KeepRule {
    const given = this.settings.retention[option];
    const rule = option === 'removeOnFail' && removesJobs(given) ? { ...given, sparesChildren: true } : given;
    if (rule.age === undefined) return rule;
    const { age, ...withoutAge } = rule;
    if (this.#history === undefined) return withoutAge;
    return { ...rule, age: age + Math.round(clockDoubtMs(age, this.#history.quietSince) / MS_PER_SECOND) };
  }

  /** An owner from before 0.6.0 rejects the call. The age then applies as it is. */
  async #readHistory(): Promise<void> {
    const lists = await this.client.upkeep('listRetained', this.queue).catch(() => []);
    this.#history = { quietSince: quietSinceOf(lists) };
  }

  #renew(): void {
    if (this.worker === undefined || Date.now() < this.#renewAt) return;
    this.#renewAt = Date.now() + RENEW_MS;
    // An owner from before 0.6.0 rejects the calls. Nothing is swept there, and the next renewal tries again.
    this.#storing = inBackground(() => this.#store()).catch(() => undefined);
  }

  async #store(): Promise<void> {
    const { upkeep } = this.client;
    const own = FINISHED_STATES.filter((state) => (this.worker?.[REMOVAL_OPTIONS[state]] ?? null) !== null);
    const rules = { ...this.#rules };
    for (const state of own) rules[state] = { sparedUntil: Date.now() + SPARE_MS };
    for (const state of FINISHED_STATES) rules[state] = { ...rules[state], since: this.#since };
    // A worker without any option has only to withdraw the rules of another deploy.
    const hasOptions = own.length > 0 || Object.values(rules).some(removesJobs);
    if (hasOptions || (await upkeep('listRetained', this.queue)).length > 0)
      await upkeep('setRetention', this.queue, rules);
    if (!this.#isStored) this.#timer?.expectIn(0);
    this.#isStored = true;
  }
}

/** As in BullMQ, a count of 0 removes the job that finishes, and no earlier one. */
function ruleOf({ count, age }: KeepRule): RetentionRule {
  return count === 0 ? {} : { count, age };
}

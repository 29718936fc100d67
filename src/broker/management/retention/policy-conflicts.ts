import type { LoggerService } from '@nestjs/common';
import type { TopicQueueService } from '../../topic-queue/index.js';
import type { ClusterPolicies } from './cluster-policies.js';

/** One difference between retention policies. */
export interface PolicyConflict {
  /** The first topic that has it. */
  readonly topic: string;
  readonly message: string;
}

/** Finds the topics to which two applications give different retention policies. */
export class PolicyConflicts {
  private found = { from: '', conflicts: new Map<string, PolicyConflict>() };
  private logged: ReadonlySet<string> = new Set();

  constructor(
    private readonly policies: ClusterPolicies,
    private readonly topicQueues: Pick<TopicQueueService, 'topicQueues'>,
    private readonly logger: Pick<LoggerService, 'warn'>,
  ) {}

  /** One for each difference, however many topics have it. */
  get all(): readonly PolicyConflict[] {
    return [...this.current.values()];
  }

  /** Warns once for as long as a difference lasts. */
  warn(): void {
    const { current } = this;
    for (const [key, { message }] of current) if (!this.logged.has(key)) this.logger.warn(message);
    this.logged = new Set(current.keys());
  }

  in(topic: string): string | undefined {
    return this.policies.conflictIn(topic)?.text;
  }

  private get current(): ReadonlyMap<string, PolicyConflict> {
    if (!this.policies.mayConflict) return new Map();
    const topicQueues = this.topicQueues.topicQueues();
    const from = `${topicQueues.length} ${this.policies.key}`;
    if (this.found.from === from) return this.found.conflicts;
    const conflicts = new Map<string, PolicyConflict>();
    for (const { topic } of topicQueues) {
      const conflict = this.policies.conflictIn(topic);
      if (conflict === undefined || conflicts.has(conflict.key)) continue;
      const message =
        `Topic ${topic} has conflicting retention policies: ${conflict.text}. ` +
        'A message stays until all of them would delete it';
      conflicts.set(conflict.key, { topic, message });
    }
    this.found = { from, conflicts };
    return conflicts;
  }
}

import { Logger } from '@nestjs/common';
import { SafeLogger } from '../../../common/telemetry/index.js';
import type { EngineNode } from '../../../core/index.js';
import type { Dispatcher } from '../dispatcher.js';
import type { NodeReports, ReportingNode } from './node-reports.js';

const SECTION = 'patterns';

/** A dispatcher's name and its sorted patterns. */
type Patterns = readonly [name: string, patterns: string];

/** Logs when another node joins or leaves, and when one gives a dispatcher other patterns than this node does. */
export class NodeWatch {
  private readonly logger = new SafeLogger(new Logger('Nodes'));
  /** By id. Undefined before the first look. */
  private known: ReadonlyMap<string, EngineNode> | undefined;
  private conflicts: ReadonlySet<string> = new Set();
  private readonly own: ReadonlyMap<string, string>;

  /** @param declared not the run-time dispatchers, whose one definition all nodes share */
  constructor(declared: readonly Dispatcher[]) {
    this.own = new Map(declared.map(({ name, patterns }) => [name, [...new Set(patterns.map(String))].sort().join()]));
  }

  follow(reports: NodeReports): void {
    reports.add(SECTION, (): Patterns[] => [...this.own]);
    reports.watch<readonly Patterns[]>(SECTION, (others) => {
      this.logChanges(new Map(others.map(({ node }) => [node.id, node])));
      this.warnOfConflicts(others);
    });
  }

  private logChanges(others: ReadonlyMap<string, EngineNode>): void {
    const { known = others, logger } = this;
    this.known = others;
    const running = others.size === 0 ? 'this is the only node' : `${others.size + 1} nodes are running`;
    for (const { id, host } of others.values())
      if (!known.has(id)) logger.log(`node ${id} on ${host} joined; ${running}`);
    for (const { id, host, claims } of known.values()) {
      if (others.has(id)) continue;
      const topics = new Set(claims.map(({ topic }) => topic));
      const takeover = `${others.size === 0 ? 'takes' : 'take'} over its work`;
      const held = topics.size === 0 ? '' : ` (topics: ${topics.size})`;
      logger.log(`node ${id} on ${host} left; ${running} and ${takeover}${held}`);
    }
  }

  /** Warns once for as long as a difference lasts, however many nodes have it. */
  private warnOfConflicts(others: readonly ReportingNode<readonly Patterns[]>[]): void {
    const conflicts = new Set<string>();
    for (const { node, section = [] } of others) {
      for (const [name, theirs] of section) {
        const ours = this.own.get(name);
        const conflict = `${name} ${theirs}`;
        if (ours === undefined || ours === theirs || conflicts.has(conflict)) continue;
        conflicts.add(conflict);
        if (this.conflicts.has(conflict)) continue;
        this.logger.warn(
          `dispatcher ${name} has the patterns [${ours}] here, but [${theirs}] on node ${node.id}, and only one node ` +
            'gets each message. This is normal during a rolling deployment. Otherwise, give each application its own ' +
            'listener or dispatcher names, or its own PostgreSQL schema or Kafka namespace',
        );
      }
    }
    this.conflicts = conflicts;
  }
}

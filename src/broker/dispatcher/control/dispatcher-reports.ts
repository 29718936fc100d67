import type { Dispatcher } from '../dispatcher.js';
import type { DispatcherRun } from '../dispatcher-run.js';
import type { WorkerCounters, WorkerStatus } from '../subscription.js';
import type { NodeReports } from './node-reports.js';

const SECTION = 'dispatchers';
/** For all dispatchers of a node together. It keeps a report far below the size limit of a control entry. */
const MAX_STATUS_CHARACTERS = 128 * 1024;

/** What one node knows about one dispatcher. */
export interface DispatcherReport {
  readonly name: string;
  /** The version of the pause since which the node has had no attempt in flight. */
  readonly pausedAt: number | undefined;
  /** The id of the move that all its workers have committed. */
  readonly moved: string | undefined;
  readonly inFlight: number;
  readonly counters: WorkerCounters;
  readonly stuckTopics: number;
  /** By topic: the stuck workers, as many as fit. */
  readonly statuses: readonly (readonly [string, WorkerStatus])[];
}

/** One dispatcher on all nodes. */
export interface ClusterView {
  /** The id of the node that delivers each topic. Empty if the logs are not shared. */
  readonly owners: ReadonlyMap<string, string>;
  /** Of the other nodes. */
  readonly reports: readonly DispatcherReport[];
}

/** Reports this node's dispatchers to the other nodes, and reads their reports. */
export class DispatcherReports {
  private readonly pausedAt = new WeakMap<DispatcherRun, number>();

  constructor(
    private readonly reports: NodeReports,
    dispatchers: () => readonly Dispatcher[],
  ) {
    reports.add(SECTION, () => {
      const budget = { characters: MAX_STATUS_CHARACTERS };
      return dispatchers().flatMap(({ name, currentRun: run }) => (run ? [this.reportOf(name, run, budget)] : []));
    });
  }

  /** Reports the pause once no attempt is in flight on this node. */
  async confirmPause(run: DispatcherRun, version: number): Promise<void> {
    await run.paused();
    if (!run.orders.isPaused || (this.pausedAt.get(run) ?? 0) >= version) return;
    this.pausedAt.set(run, version);
    this.reports.hurry();
  }

  /** The other nodes that may still have an attempt in flight from before the pause. */
  notPaused(name: string, version: number): Promise<readonly string[]> {
    return this.unconfirmed(name, ({ pausedAt = 0 }) => pausedAt >= version);
  }

  /** Whether the other nodes have committed the move. Also lets them know of this node's progress. */
  async haveMoved(name: string, id: string): Promise<boolean> {
    this.reports.hurry();
    return (await this.unconfirmed(name, ({ moved }) => moved === id)).length === 0;
  }

  /** By dispatcher name. */
  async views(names: readonly string[]): Promise<ReadonlyMap<string, ClusterView>> {
    const views = new Map(
      names.map((name) => [name, { owners: new Map<string, string>(), reports: [] as DispatcherReport[] }]),
    );
    for (const { node, section = [] } of await this.reports.nodes<readonly DispatcherReport[]>(SECTION)) {
      for (const { dispatcher, topic } of node.claims) views.get(dispatcher)?.owners.set(topic, node.id);
      for (const report of section) views.get(report.name)?.reports.push(report);
    }
    return views;
  }

  /** A node that gets a claim or a role later reads the orders before it sends, so it has nothing to confirm. */
  private async unconfirmed(name: string, isConfirmed: (report: DispatcherReport) => boolean): Promise<string[]> {
    return (await this.reports.nodes<readonly DispatcherReport[]>(SECTION))
      .filter(({ node, section }) => {
        const report = section?.find((each) => each.name === name);
        const mayRunJobs = node.roles.length > 0 && report !== undefined;
        const maySend = mayRunJobs || node.claims.some(({ dispatcher }) => dispatcher === name);
        return !node.isSelf && maySend && (report === undefined || !isConfirmed(report));
      })
      .map(({ node }) => node.id);
  }

  private reportOf(name: string, run: DispatcherRun, budget: { characters: number }): DispatcherReport {
    const statuses: [string, WorkerStatus][] = [];
    let stuckTopics = 0;
    let moved = run.orders.move?.id;
    for (const [topic, { status, pendingMove }] of run.workers) {
      if (pendingMove !== undefined) moved = undefined;
      if (!isStuck(status)) continue;
      stuckTopics += 1;
      if (budget.characters <= 0) continue;
      budget.characters -= JSON.stringify([topic, status]).length;
      statuses.push([topic, status]);
    }
    const { inFlight, counters } = run;
    return { name, pausedAt: this.pausedAt.get(run), moved, inFlight, counters, stuckTopics, statuses };
  }
}

function isStuck({ stuck }: WorkerStatus): boolean {
  return stuck !== undefined;
}

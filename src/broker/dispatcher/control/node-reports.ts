import { Inject, Injectable } from '@nestjs/common';
import { Loop, systemClock } from '../../../common/async/index.js';
import { ENGINE, type ControlEntry, type Engine, type EngineNode, type TopicLog } from '../../../core/index.js';

const PREFIX = 'report/';
const REPORT_EVERY_MS = 1_000;
const LOOK_EVERY_MS = 5_000;

type Report = Readonly<Record<string, unknown>>;

export interface ReportingNode<Section> {
  readonly node: EngineNode;
  /** Undefined until the node has reported it. */
  readonly section: Section | undefined;
}

/**
 * Tells the other nodes what only this one knows, such as why a delivery is stuck. Nodes never talk to each other, so
 * each keeps the control entry `report/<node>` current. It is written only when it changes, and never if no other node
 * can share the logs.
 */
@Injectable()
export class NodeReports {
  private readonly sections = new Map<string, () => unknown>();
  /** The engine reports its own outage, and the next round tries again. */
  private readonly loop = new Loop(() => this.report().then(() => REPORT_EVERY_MS), {
    onFailure: () => REPORT_EVERY_MS,
  });
  private anyLog: TopicLog | undefined;
  private selfId: string | undefined;
  private readonly watchers: (() => void)[] = [];
  /** As of the last look at the engine's nodes. */
  private lastLook = { atMs: -Infinity, reportKeys: '', others: [] as readonly EngineNode[] };

  constructor(@Inject(ENGINE) private readonly engine: Engine) {}

  /** False without topics too, when there is nothing to report. */
  get isShared(): boolean {
    return this.anyLog?.isShared === true;
  }

  /** @param describe returns a small JSON value */
  add(section: string, describe: () => unknown): void {
    this.sections.set(section, describe);
  }

  /** Calls the listener about once a second, with the other live nodes as they were up to five seconds ago. */
  watch<Section>(section: string, listener: (others: readonly ReportingNode<Section>[]) => void): void {
    this.watchers.push(() => listener(this.withSection(this.lastLook.others, section)));
  }

  /** Call it once the engine is open. */
  start(): void {
    const begin = (): void => {
      if (this.isShared) this.loop.start();
    };
    const onTopic = (log: TopicLog): void => {
      this.anyLog ??= log;
      begin();
    };
    for (const unsubscribe of [this.engine.onTopic(onTopic), this.engine.control.onChange(begin)])
      this.loop.signal.addEventListener('abort', unsubscribe);
  }

  stop(): void {
    void this.loop.stop();
  }

  /** Reports now, because another node is waiting. */
  hurry(): void {
    this.loop.wake();
  }

  /** The live nodes, with the sections of the others. Empty if the logs are not shared. */
  async nodes<Section>(section: string): Promise<readonly ReportingNode<Section>[]> {
    return this.isShared ? this.withSection(await this.engine.nodes(), section) : [];
  }

  /** The section of the node that reported it last. That node may have died since. */
  latest<Section>(section: string): Section | undefined {
    if (!this.isShared) return undefined;
    const sections = this.engine.control.entries(PREFIX).map(({ value }) => (value as Report)[section]);
    return sections.findLast((each) => each !== undefined) as Section | undefined;
  }

  private withSection<Section>(nodes: readonly EngineNode[], section: string): ReportingNode<Section>[] {
    return nodes.map((node) => {
      const report = node.isSelf ? undefined : (this.engine.control.get(PREFIX + node.id)?.value as Report | undefined);
      return { node, section: report?.[section] as Section | undefined };
    });
  }

  private async report(): Promise<void> {
    const { control } = this.engine;
    const { atMs, reportKeys } = this.lastLook;
    // A report that appears or disappears is the first sign that the nodes have changed.
    const isDue = systemClock.monotonicMs() - atMs >= LOOK_EVERY_MS || reportKeys !== keysOf(control.entries(PREFIX));
    if (this.selfId === undefined || isDue) await this.look();
    if (this.selfId === undefined || this.loop.signal.aborted) return;
    for (const watcher of this.watchers) watcher();
    const key = PREFIX + this.selfId;
    const report = Object.fromEntries(Array.from(this.sections, ([name, describe]) => [name, describe()]));
    if (JSON.stringify(report) !== JSON.stringify(control.get(key)?.value)) await control.put(key, report);
  }

  /** Deletes the reports of nodes that have gone. A node that was only cut off writes its report again. */
  private async look(): Promise<void> {
    const { control } = this.engine;
    const reports = control.entries(PREFIX);
    const nodes = await this.engine.nodes();
    this.selfId = nodes.find(({ isSelf }) => isSelf)?.id;
    const others = nodes.filter(({ isSelf }) => !isSelf);
    this.lastLook = { atMs: systemClock.monotonicMs(), reportKeys: keysOf(reports), others };
    const gone = reports.filter(({ key }) => !nodes.some(({ id }) => PREFIX + id === key));
    await Promise.allSettled(gone.map(({ key, version }) => control.put(key, undefined, { ifVersion: version })));
  }
}

function keysOf(entries: readonly ControlEntry[]): string {
  return entries
    .map(({ key }) => key)
    .sort()
    .join();
}

import { Inject, Injectable, type OnApplicationBootstrap } from '@nestjs/common';
import type { DispatcherView, Overview, OverviewProblem } from '../../../foundation/admin-api/index.js';
import { systemClock } from '../../../foundation/common/async/index.js';
import {
  ENGINE,
  type Engine,
  type EngineNode,
  type EngineProblem,
  isDeadLetterTopic,
  stagingOf,
  TopicPattern,
} from '../../../foundation/core/index.js';
import { DelayService } from '../../delay/index.js';
import { NodeReports } from '../../dispatcher/index.js';
import { TopicQueueService } from '../../topic-queue/index.js';
import { DeadLettersService } from '../dead-letters/index.js';
import { DispatchersService } from '../dispatchers/index.js';
import { RetentionService } from '../retention/retention.service.js';
import { forgetPatternCommand } from '../stopped-patterns.js';
import { BacklogLimit, backlogProblems } from './backlog.js';
import { diskProblems, journalUsages } from './disk-problems.js';
import { Growth } from './growth.js';
import { stuckProblems } from './stuck-problem.js';
import { counted } from './wording.js';

const MAX_PROBLEMS = 100;
/** The section of a node's report. Only the node that releases delayed messages knows why it cannot. */
const DELAY_PROBLEMS = 'delayProblems';

/** The section of a node's report that says why rows of the option `stagingTable` wait. */
export const STAGING_TABLE_PROBLEM = 'stagingTable';

/** Summarizes the broker, with the things that need an operator first. */
@Injectable()
export class OverviewService implements OnApplicationBootstrap {
  private readonly growth = new Growth();

  constructor(
    @Inject(ENGINE) private readonly engine: Engine,
    @Inject(TopicQueueService) private readonly topicQueues: TopicQueueService,
    @Inject(DispatchersService) private readonly dispatchers: DispatchersService,
    @Inject(DeadLettersService) private readonly deadLetters: DeadLettersService,
    @Inject(RetentionService) private readonly retention: RetentionService,
    @Inject(DelayService) private readonly delays: DelayService,
    @Inject(NodeReports) private readonly reports: NodeReports,
    @Inject(BacklogLimit) private readonly backlogLimit: BacklogLimit,
  ) {
    reports.add(DELAY_PROBLEMS, () => delays.problems.slice(0, MAX_PROBLEMS));
  }

  async onApplicationBootstrap(): Promise<void> {
    if ((await this.engine.freeBytes()) === undefined) return;
    const journals = await journalUsages(this.engine, true);
    this.growth.bytesPerDay(systemClock.monotonicMs(), bytesOf([this.totals(), ...journals]));
  }

  /**
   * @param otherProblems passed in, because the schedules and the job queues depend on this folder
   * @param runningMethods the listeners of the cron methods that are running. Their waiting times are no backlog.
   * @param toleratesLowSpace see {@link diskProblems}
   */
  async get(
    otherProblems: readonly OverviewProblem[] = [],
    runningMethods: readonly string[] = [],
    toleratesLowSpace: boolean = false,
  ): Promise<Overview> {
    const free = this.engine.freeBytes();
    const [views, storageProblems, freeBytes, nodes, unresponsive, rejections, journals] = await Promise.all([
      this.dispatchers.all(),
      this.topicQueues.problems(),
      free,
      this.reports.nodes<readonly EngineProblem[]>(DELAY_PROBLEMS),
      this.unresponsiveNodes(),
      stagingOf(this.engine)?.rejections(),
      free.then((bytes) => journalUsages(this.engine, bytes !== undefined)),
      this.deadLetters.findVoids(),
    ]);
    const delayProblems = [...this.delays.problems, ...nodes.flatMap(({ section = [] }) => section)];
    const totals = this.totals();
    const open = this.deadLetters.openCounts();
    const disk = freeBytes === undefined ? null : this.diskOf(freeBytes, bytesOf([totals, ...journals]));
    const dispatchers = views
      .map((view) => ({ ...view, deadLettersOpen: open.get(view.name) ?? 0 }))
      .sort((a, b) => b.oldestAgeMs - a.oldestAgeMs);
    const { maxAgeMs } = this.backlogLimit;
    const problems: OverviewProblem[] = [
      ...storageProblems.map(({ topic, reason }): OverviewProblem => {
        const subject = topic === undefined ? 'The broker' : `Topic ${topic}`;
        return { kind: 'storage', severity: 'error', message: `${subject} rejects publishes: ${reason}`, topic };
      }),
      ...delayProblems.map(({ topic, reason }): OverviewProblem => {
        return { kind: 'storage', severity: 'error', message: `The broker ${reason}`, topic };
      }),
      ...(rejections === undefined ? [] : [{ kind: 'storage', severity: 'error', message: rejections } as const]),
      ...[...new Set(this.reports.everywhere<string>(STAGING_TABLE_PROBLEM))].map((message): OverviewProblem => ({
        kind: 'storage',
        severity: 'error',
        message,
      })),
      ...diskProblems(disk, totals.bytes, journals, toleratesLowSpace),
      ...(await this.lostNodeProblems()),
      ...unresponsive.map(unresponsiveProblem),
      ...(await this.absentProblems(views, unresponsive)),
      ...dispatchers.flatMap((view) =>
        dispatcherProblems(view, runningMethods.includes(view.name) ? Infinity : maxAgeMs),
      ),
      ...dispatchers.flatMap(conflictProblems),
      ...this.retention.conflicts.all.map((each): OverviewProblem => ({
        kind: 'conflict',
        severity: 'warning',
        ...each,
      })),
      ...[...open].flatMap(([dispatcher, count]) => (count > 0 ? [deadLetterProblem(dispatcher, count)] : [])),
      ...[...this.retention.heldByUnused].map(([topic, { name }]) => heldProblem(topic, name)),
      ...otherProblems,
    ];
    const isError = ({ severity }: OverviewProblem): number => Number(severity === 'error');
    return {
      at: systemClock.now(),
      problems: problems.sort((a, b) => isError(b) - isError(a)).slice(0, MAX_PROBLEMS),
      ...totals,
      delivered: sumOf(views.map(({ counters }) => counters.delivered)),
      lag: sumOf(views.map(({ lag }) => lag)),
      oldestAgeMs: Math.max(0, ...views.map(({ oldestAgeMs }) => oldestAgeMs)),
      deadLettersOpen: sumOf([...open.values()]),
      disk,
      journals,
      dispatchers,
    };
  }

  /** The problems of {@link get} whose messages wait for a listener that no live node has. */
  async absentListeners(): Promise<OverviewProblem[]> {
    return this.absentProblems(await this.dispatchers.all(), await this.unresponsiveNodes());
  }

  private async unresponsiveNodes(): Promise<EngineNode[]> {
    return this.reports.isShared ? (await this.engine.nodes()).filter(({ isUnresponsive }) => isUnresponsive) : [];
  }

  private async lostNodeProblems(): Promise<OverviewProblem[]> {
    const lost = (this.reports.isGuest ? await this.engine.lostNodes?.() : undefined) ?? [];
    if (lost.length === 0) return [];
    const message =
      `No node has connected since the database crashed or failed over; ` +
      `before that, it had ${counted(lost.length, 'node')}`;
    const advice = 'Start the application, or check that it reaches the database.';
    return [{ kind: 'absent', severity: 'error', message, advice }];
  }

  private async absentProblems(
    views: readonly DispatcherView[],
    unresponsive: readonly EngineNode[],
  ): Promise<OverviewProblem[]> {
    // Their listeners have not gone, and the advice to forget them would lose messages.
    const hungClaims = unresponsive.flatMap(({ claims }) => claims);
    const absent = views.filter(
      (view) => isAbandoned(view) && !hungClaims.some(({ dispatcher }) => dispatcher === view.name),
    );
    return [
      ...(await Promise.all(absent.map((view) => this.absentProblem(view)))),
      ...views.flatMap((view) => stoppedPatternProblems(view, hungClaims)),
    ];
  }

  /** Only a warning if it is paused, because its messages would wait anyway. */
  private async absentProblem({ name: dispatcher, paused, lag, serves }: DispatcherView): Promise<OverviewProblem> {
    const state = `runs on no live node${paused ? ' and is paused' : ''}`;
    const message = `${dispatcher} ${state}, with ${counted(lag, 'message')} waiting`;
    const forget = `mmmq dispatchers remove ${dispatcher} --forget`;
    const start =
      serves === undefined
        ? 'its application'
        : `a worker with the handler ${serves.handler}, which gets its events from the source ${serves.source}`;
    const advice = `Start ${start}. If it is gone for good, run "${forget}".`;
    const detail = await this.dispatchers.get(dispatcher, { limit: 1 }).catch(() => undefined);
    const severity = paused ? 'warning' : 'error';
    return { kind: 'absent', severity, message, advice, dispatcher, topic: detail?.topics.items[0]?.topic };
  }

  private totals(): Pick<Overview, 'topics' | 'messages' | 'bytes' | 'published'> {
    const totals = { topics: 0, messages: 0, bytes: 0, published: 0 };
    for (const { topic, firstOffset, nextOffset, usage } of this.topicQueues.topicQueues()) {
      totals.topics += 1;
      totals.messages += nextOffset - firstOffset;
      totals.bytes += usage.bytes;
      if (!isDeadLetterTopic(topic)) totals.published += nextOffset;
    }
    return totals;
  }

  private diskOf(freeBytes: number, bytes: number): Overview['disk'] {
    const perDay = this.growth.bytesPerDay(systemClock.monotonicMs(), bytes);
    return { freeBytes, daysLeft: perDay === undefined ? undefined : Math.round((10 * freeBytes) / perDay) / 10 };
  }
}

function dispatcherProblems(view: Overview['dispatchers'][number], maxBacklogAgeMs: number): OverviewProblem[] {
  const { name: dispatcher, paused, lag } = view;
  if (view.stopped === true) return [];
  if (paused) {
    const message = `${dispatcher} is paused with ${counted(lag, 'message')} waiting`;
    return [{ kind: 'paused', severity: 'warning', message, dispatcher }];
  }
  const stuck = stuckProblems(view, systemClock.now());
  return stuck.length > 0 ? stuck : backlogProblems(view, maxBacklogAgeMs);
}

function stoppedPatternProblems(view: DispatcherView, hungClaims: EngineNode['claims']): OverviewProblem[] {
  const { name: dispatcher, paused, stoppedPatterns = [] } = view;
  const hungTopics = hungClaims.filter((claim) => claim.dispatcher === dispatcher).map(({ topic }) => topic);
  return stoppedPatterns
    .filter(({ pattern, lag }) => lag > 0 && !hungTopics.some((topic) => TopicPattern.of(pattern).matches(topic)))
    .map(({ pattern, lag }) => ({
      kind: 'absent',
      severity: paused ? 'warning' : 'error',
      message: `${dispatcher} listens to ${pattern} on no live node, with ${counted(lag, 'message')} waiting`,
      advice: `Start that listener. If it is gone for good, run "${forgetPatternCommand(dispatcher, pattern)}".`,
      dispatcher,
    }));
}

function unresponsiveProblem({ pid, host, claims }: EngineNode): OverviewProblem {
  const topics = new Set(claims.map(({ topic }) => topic)).size;
  const kept = topics === 0 ? '' : `, and holds ${counted(topics, 'topic')} that no other process can deliver`;
  const message = `Process ${pid} on ${host} does not respond${kept}`;
  const advice = 'It is paused, or its event loop is blocked. Resume or kill it.';
  return { kind: 'unresponsive', severity: 'error', message, advice };
}

function isAbandoned({ stopped, lag }: DispatcherView): boolean {
  return stopped === true && lag > 0;
}

function conflictProblems({ name: dispatcher, conflicts }: Overview['dispatchers'][number]): OverviewProblem[] {
  if (conflicts === undefined) return [];
  const message = `${dispatcher} has conflicting definitions: ${conflicts.join('; ')}`;
  return [{ kind: 'conflict', severity: 'warning', message, dispatcher }];
}

function deadLetterProblem(dispatcher: string, count: number): OverviewProblem {
  const message = `${dispatcher} has ${counted(count, 'open dead letter')}`;
  return { kind: 'dead-letters', severity: 'warning', message, dispatcher };
}

function heldProblem(topic: string, dispatcher: string): OverviewProblem {
  const message = `The unused checkpoint of ${dispatcher} holds back retention in topic ${topic}`;
  return { kind: 'held', severity: 'warning', message, topic, dispatcher };
}

function bytesOf(logs: readonly { readonly bytes: number }[]): number {
  return sumOf(logs.map(({ bytes }) => bytes));
}

function sumOf(numbers: readonly number[]): number {
  return numbers.reduce((sum, each) => sum + each, 0);
}

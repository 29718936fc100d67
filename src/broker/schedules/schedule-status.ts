import type {
  OverviewProblem,
  ScheduleFailure,
  ScheduleOutcome,
  ScheduleRunning,
  ScheduleView,
} from '../../foundation/admin-api/index.js';
import { type EngineNode, ErrorCode, errorMessage, MmmqError } from '../../foundation/core/index.js';
import { PublishRefusedError } from '../../foundation/message/index.js';
import { cronWarning, timezoneWarning } from '../settings/index.js';
import type { Definition } from './node-schedules.js';
import { type Failure, GRACE_MS, type Progress, type Schedule, timeText } from './schedule.js';

const REMEDIES: Record<ScheduleFailure['cause'], string> = {
  'disk-full': 'Add disk space, purge a topic or set a retention policy',
  'topic-limit': 'Raise mmmq.broker.topics.max-count, or give the schedule a topic that exists',
  storage: "Fix the storage problem that the broker's log names",
  definition: 'Correct the topic or the time zone of the schedule',
  'not-run': 'Check the node with the role schedules in "mmmq nodes", and its clock; upgrade it if it is older',
};

const START_REMEDY = 'Start the application, which is not running';

export interface FieldWarning {
  readonly field: 'cron' | 'timezone';
  readonly rule: string;
}

export interface ScheduleFacts {
  readonly progress: Progress | undefined;
  /** Undefined for a schedule from the admin API. */
  readonly definition: Definition | undefined;
  /** No live node takes work, so none runs schedules. */
  readonly hasOnlyGuests: boolean;
  /** Only stopped nodes define it, and a running application will soon delete their entries. So it is not late. */
  readonly isRemoved: boolean;
  /** Why this node cannot store the progress. */
  readonly unsavedReason: string | undefined;
  /** The last one of each listener or dispatcher. */
  readonly runs: readonly ScheduleOutcome[];
  readonly running: ScheduleRunning | undefined;
  readonly nowMs: number;
}

const knownWarnings = new WeakMap<Schedule, readonly FieldWarning[]>();

/** The fields that are valid, but probably do not mean what their author meant. */
export function fieldWarningsOf(schedule: Schedule): readonly FieldWarning[] {
  const known = knownWarnings.get(schedule);
  if (known !== undefined) return known;
  const rules = { cron: cronWarning(schedule.settings.cron), timezone: timezoneWarning(schedule.settings.timezone) };
  const warnings = (['cron', 'timezone'] as const).flatMap((field) => {
    const rule = rules[field];
    return rule === undefined ? [] : { field, rule };
  });
  knownWarnings.set(schedule, warnings);
  return warnings;
}

export function warningText({ settings }: Schedule, { field, rule }: FieldWarning): string {
  return `its ${field} "${settings[field]}" ${rule}`;
}

export function conflictText({ node, rival }: Definition): string | undefined {
  if (node === undefined || rival === undefined) return undefined;
  const named = ({ id, host }: EngineNode): string => `${id} on ${host}`;
  return (
    `the nodes ${named(node)} and ${named(rival)} define it differently, and only the definition of the first runs. ` +
    'Make them equal, or rename one'
  );
}

export function runningText({ startedAt, pid, host }: Pick<ScheduleRunning, 'startedAt' | 'pid' | 'host'>): string {
  return `has been running since ${timeText(startedAt)}, in process ${pid} on ${host}`;
}

export function overdueAdvice(schedule: string, listener: string): string {
  return (
    `Its later runs wait. If it hangs, run "mmmq schedules abandon ${schedule}". ` +
    `If it needs this long, raise handlers.cron.${listener}.overdueAfterMs.`
  );
}

export function causeOf(error: unknown): ScheduleFailure['cause'] {
  if (error instanceof PublishRefusedError || !(error instanceof MmmqError)) return 'definition';
  if (error.code === ErrorCode.DISK_FULL) return 'disk-full';
  return error.code === ErrorCode.TOO_MANY_TOPICS ? 'topic-limit' : 'storage';
}

export function viewOf(schedule: Schedule, facts: ScheduleFacts): ScheduleView {
  const { name, cron, timezone, topic, content, key, headers, missed } = schedule.settings;
  const { progress, definition, unsavedReason } = facts;
  const { nextAt, failure } = statusOf(schedule, facts);
  const warnings = fieldWarningsOf(schedule).map((warning) => warningText(schedule, warning));
  if (unsavedReason !== undefined) warnings.push(`its progress cannot be stored: ${unsavedReason}`);
  return {
    name,
    source: schedule.source,
    cron,
    timezone,
    topic,
    content,
    key,
    headers,
    missed,
    lastAt: progress?.lastAt ?? null,
    nextAt: nextAt === Infinity ? null : nextAt,
    lastRun: lastRunOf(facts),
    running: facts.running,
    problem: failure?.reason,
    failure: failure && { cause: failure.cause, since: failure.since, remedy: remedyOf(failure.cause, facts) },
    conflict: definition && conflictText(definition),
    warning: warnings.join('; ') || undefined,
  };
}

function remedyOf(cause: ScheduleFailure['cause'], { hasOnlyGuests }: ScheduleFacts): string {
  return cause === 'not-run' && hasOnlyGuests ? START_REMEDY : REMEDIES[cause];
}

/**
 * One listener's success must not hide another's failure. A failure before the last due time has no such priority,
 * because its listener may have been removed.
 */
function lastRunOf({ runs, progress }: ScheduleFacts): ScheduleOutcome | undefined {
  const latestFirst = runs.toSorted((a, b) => b.startedAt - a.startedAt);
  const sinceMs = progress?.lastAt ?? -Infinity;
  return latestFirst.find(({ error, startedAt }) => error !== undefined && startedAt >= sinceMs) ?? latestFirst[0];
}

function statusOf(
  schedule: Schedule,
  { progress, definition, isRemoved, nowMs }: ScheduleFacts,
): { readonly nextAt: number; readonly failure: Omit<Failure, 'of'> | undefined } {
  const failure = progress?.failure?.of === schedule.fingerprint ? progress.failure : undefined;
  try {
    // An older leader does not know the schedules of other nodes, and never stores progress for them.
    const nextAt = schedule.nextAt(progress, Math.min(nowMs, definition?.node?.startedAtMs ?? nowMs));
    if (failure !== undefined || isRemoved || nowMs - nextAt <= GRACE_MS) return { nextAt, failure };
    return { nextAt, failure: { cause: 'not-run', reason: 'no node has published its message', since: nextAt } };
  } catch (error) {
    const since = schedule.sinceMs ?? nowMs;
    return { nextAt: Infinity, failure: failure ?? { cause: 'definition', reason: errorMessage(error), since } };
  }
}

/** What the overview lists for a schedule. */
export function problemsOf(view: ScheduleView, nowMs: number): readonly OverviewProblem[] {
  const { name, problem, failure, conflict, warning, nextAt, running } = view;
  const problems: OverviewProblem[] = [];
  const add = (severity: OverviewProblem['severity'], text: string, advice?: string): number =>
    problems.push({ kind: 'schedule', severity, message: `Schedule ${name}${text}`, advice, schedule: name });
  if (running?.isOverdue === true) add('error', ` ${runningText(running)}`, overdueAdvice(name, running.dispatcher));
  // With `missed: skip` it gives up a time, and only the next one shows whether the cause is gone.
  if (failure !== undefined) {
    const severity = (nextAt ?? nowMs) <= nowMs ? 'error' : 'warning';
    add(severity, ` has been failing since ${timeText(failure.since)}: ${problem}. ${failure.remedy}`);
  }
  for (const text of [conflict, warning]) if (text !== undefined) add('warning', `: ${text}`);
  return problems;
}

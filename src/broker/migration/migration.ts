import { randomUUID } from 'node:crypto';
import type { FileSystem } from '../../common/file-system/index.js';
import {
  type Engine,
  ErrorCode,
  isInternalLog,
  type MigrationTarget,
  MmmqError,
  QUEUES_LOG,
  shellWord,
  type TopicLog,
} from '../../core/index.js';
import { CONTROL_LOG } from '../../engines/control/index.js';
import { DirectoryNotes, MOVED_FILE_NAME, openFileEngine } from '../../engines/file/index.js';
import { DataDirectory, type Progress } from '../../engines/file/offline/index.js';
import { type JobReport, jobReportOf } from './job-report.js';
import { LogCopy } from './log-copy.js';
import { copyState } from './state-copy.js';

/** Identifies the directory, so that a run resumes only its own copy. */
const ID_FILE_NAME = '.mmmq.migration';

export interface MigrationOptions {
  readonly fileSystem: FileSystem;
  /** Absolute. */
  readonly rootDir: string;
  readonly newTarget: () => MigrationTarget;
  /** Counts each byte twice: when it is copied, and when it is compared. */
  readonly progress: Progress;
  /** Receives what a broker would log as a warning at startup. */
  readonly warn: (message: string) => void;
}

export interface MigrationReport extends JobReport {
  readonly source: string;
  readonly target: string;
  /** Undefined if an earlier run has already finished. */
  readonly moved: MovedCounts | undefined;
  /** Present if the directory has job queues. If they were not copied, they go on using it. */
  readonly jobs?: 'copied' | 'not-copied';
}

interface MovedCounts {
  readonly topics: number;
  readonly internalLogs: number;
  readonly entries: number;
  /** The entries that an earlier run had copied. */
  readonly resumed: number;
  readonly corrupt: number;
  readonly checkpoints: number;
  readonly controlEntries: number;
}

/**
 * Moves a stopped broker's data directory to another engine. The directory is marked after the copy is verified, and
 * the copy is released after the mark, so brokers can never run on both. Any step can be killed and repeated.
 */
export async function migrate(options: MigrationOptions): Promise<MigrationReport> {
  const { fileSystem, rootDir, newTarget, warn } = options;
  const notes = new DirectoryNotes(fileSystem, rootDir);
  const isDone = await DataDirectory.whileLocked(fileSystem, rootDir, () => wasFinished(notes, options));
  const hasJobs = (await fileSystem.list(rootDir)).some(({ name }) => name === QUEUES_LOG);
  const target = newTarget();
  const jobs = target.canHoldJobs ? 'copied' : 'not-copied';
  const report = { source: rootDir, target: target.description, ...(hasJobs && ({ jobs } as const)) };
  try {
    if (isDone) return { ...report, moved: undefined };
    const source = await openFileEngine(fileSystem, rootDir, { log: () => undefined, warn, error: warn });
    try {
      const jobReport = await jobReportOf(await source.internalLog(QUEUES_LOG));
      const moved = await copy(source, target, await idOf(notes), options);
      await notes.write(MOVED_FILE_NAME, target.description);
      await target.finish();
      return { ...report, ...jobReport, moved };
    } finally {
      await source.close();
    }
  } finally {
    await target.close();
  }
}

/**
 * Lets a broker start on the directory again. A later migration starts from the beginning, into an empty target.
 * @returns whether the directory was marked as moved
 */
export function undoMigration(fileSystem: FileSystem, rootDir: string): Promise<boolean> {
  const notes = new DirectoryNotes(fileSystem, rootDir);
  return DataDirectory.whileLocked(fileSystem, rootDir, async () => {
    if ((await notes.read(MOVED_FILE_NAME)) === undefined) return false;
    await notes.remove(MOVED_FILE_NAME);
    await notes.remove(ID_FILE_NAME);
    return true;
  });
}

/** Removes a mark whose copy was never released, so that the run can verify it again. */
async function wasFinished(notes: DirectoryNotes, { rootDir, newTarget }: MigrationOptions): Promise<boolean> {
  const movedTo = await notes.read(MOVED_FILE_NAME);
  if (movedTo === undefined) return false;
  const target = newTarget();
  const undo = `first run "npx mmmq migrate ${shellWord(rootDir)} --undo"`;
  try {
    if (movedTo !== '' && movedTo !== target.description) {
      const remedy = `to move it elsewhere, ${undo}`;
      throw new MmmqError(ErrorCode.INVALID_VALUE, `${rootDir} was already moved to ${movedTo}; ${remedy}`);
    }
    const found = await target.find(await idOf(notes));
    if (found === 'finished') return true;
    // The copy may be in use on another server with this address, and a new one would deliver old messages again.
    if (found === 'missing') {
      const problem = `${rootDir} was moved to ${target.description}, which no longer has the copy`;
      const remedy = `check that this is the right server; to copy the directory again, ${undo}`;
      throw new MmmqError(ErrorCode.INVALID_VALUE, `${problem}; ${remedy}`);
    }
  } finally {
    await target.close();
  }
  await notes.remove(MOVED_FILE_NAME);
  return false;
}

async function idOf(notes: DirectoryNotes): Promise<string> {
  const stored = await notes.read(ID_FILE_NAME);
  if (stored !== undefined && stored !== '') return stored;
  const id = randomUUID();
  await notes.write(ID_FILE_NAME, id);
  return id;
}

async function copy(
  source: Engine,
  target: MigrationTarget,
  id: string,
  options: MigrationOptions,
): Promise<MovedCounts> {
  const { progress } = options;
  const logs = (await logsOf(source, options)).filter(({ topic }) => target.canHoldJobs || topic !== QUEUES_LOG);
  const names = new Set(logs.map(({ topic }) => topic));
  const dispatchers = new Set((await source.checkpoints()).map(({ dispatcher }) => dispatcher));
  if ((await target.begin({ id, logs: [...names], dispatchers: [...dispatchers] })) === 'finished') {
    throw new MmmqError(
      ErrorCode.INVALID_VALUE,
      `${target.description} has a finished copy, but ${options.rootDir} is no longer marked as moved, so the two ` +
        'may differ; migrate to an empty target',
    );
  }
  for (const name of await target.logNames()) if (!names.has(name)) await target.discard(name);
  const counts = { entries: 0, resumed: 0, corrupt: 0 };
  progress.begin(2 * logs.reduce((sum, { usage }) => sum + usage.bytes, 0));
  try {
    for (const log of logs) {
      const { copied, corrupt } = await new LogCopy(log, target, (bytes) => progress.add(bytes)).run();
      counts.entries += log.nextOffset - log.firstOffset;
      counts.resumed += log.nextOffset - log.firstOffset - copied;
      counts.corrupt += corrupt;
    }
  } finally {
    progress.end();
  }
  const { checkpoints, control } = await copyState(source, target, options.warn);
  const internalLogs = logs.filter(({ topic }) => isInternalLog(topic)).length;
  return {
    topics: logs.length - internalLogs,
    internalLogs,
    ...counts,
    checkpoints: checkpoints.length,
    controlEntries: control.length,
  };
}

async function logsOf(source: Engine, { fileSystem, rootDir }: MigrationOptions): Promise<TopicLog[]> {
  const logs: TopicLog[] = [];
  source.onTopic((log) => logs.push(log));
  for (const { name } of await fileSystem.list(rootDir)) {
    const log = name === CONTROL_LOG ? undefined : await source.internalLog(name);
    if (log !== undefined) logs.push(log);
  }
  return logs;
}

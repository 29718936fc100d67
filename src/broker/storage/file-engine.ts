import { hostname } from 'node:os';
import { join, resolve } from 'node:path';
import type { LoggerService } from '@nestjs/common';
import { Listeners, systemClock, Semaphore, WaitEnd, type Clock } from '../../common/async/index.js';
import {
  DataDirectoryLock,
  DataDirectoryLockedError,
  ensureDirectory,
  FileError,
  type FileSystem,
  type OpenFiles,
} from '../../common/file-system/index.js';
import {
  ErrorCode,
  errorMessage,
  GROUP_COMMIT_MAX_BYTES,
  InvalidValueError,
  isInternalLog,
  MmmqError,
  topicProblem,
  type Claim,
  type Engine,
  type EngineNode,
  type EngineProblem,
  type Leadership,
  type Membership,
  type StoredCheckpoint,
  type TopicLog,
} from '../../core/index.js';
import { CHECKPOINTS_DIRECTORY, type CheckpointStore } from './checkpoint/index.js';
import { CONTROL_LOG, LogControlStore } from './control/index.js';
import { DiskReserve, mayUseReserve } from './disk-reserve.js';
import { FileTopicLog, type FileTopicLogDependencies } from './file-topic-log.js';
import { forEachTopic } from './for-each-topic.js';
import { problemInPlaceOfTopic } from './in-place-of-topic.js';
import { LocalClaims } from './local-claims.js';
import {
  assertNoIncompleteBackup,
  NOTHING_SYNCED,
  StartRefusedError,
  SyncedTopics,
  TopicInspection,
  TopicRepair,
  TopicSync,
  type TopicFindings,
} from './recovery/index.js';
import type { OffsetIndexStore, SegmentStore } from './segment/index.js';

export interface FileEngineOptions {
  /** The parent of the topic directories. Created if missing. */
  readonly rootDir: string;
  readonly segmentMaxBytes: number;
  /** The size of the {@link DiskReserve}; 0 disables it. */
  readonly reserveBytes: number;
  /** How long `open` waits for another broker to release the directory. Default 0. */
  readonly lockWaitMs?: number | undefined;
}

export interface FileEngineDependencies {
  readonly fileSystem: FileSystem;
  readonly files: OpenFiles;
  readonly segments: SegmentStore;
  readonly offsetIndexes: OffsetIndexStore;
  readonly checkpoints: CheckpointStore;
  readonly logger: LoggerService;
  readonly clock?: Clock;
}

/** The topic directory, the checkpoints directory, the two files of the first segment, and one checkpoint. */
const FILES_PER_NEW_TOPIC = 5;
const LOCK_POLL_MS = 50;
const OWNERSHIP_CHECK_MS = 1_000;
/** Concurrency limit for each of appends, reads and checkpoints. An operation has at most two files open. */
const MAX_CONCURRENT_OPERATIONS = 64;
/** Maximum append permits held by reopening topics. A failing disk can make every topic reopen at the same time. */
const MAX_CONCURRENT_REOPENS = 8;
/** Maximum number of files that appends, reads and checkpoints have open at one time. */
export const MAX_FILES_IN_USE = 3 * 2 * MAX_CONCURRENT_OPERATIONS;

interface FoundTopic {
  readonly topic: string;
  readonly dir: string;
  readonly findings: TopicFindings;
}

/** Stores each topic in a directory of segment files, offset indexes and checkpoints. */
export class FileEngine implements Engine {
  readonly control: LogControlStore;
  private readonly rootDir: string;
  private readonly reserve: DiskReserve;
  private readonly synced: SyncedTopics;
  private readonly logDeps: FileTopicLogDependencies;
  /** Topics and internal logs. */
  private readonly logs = new Map<string, FileTopicLog>();
  /** The topics that listeners have been told of. */
  private readonly topics = new Map<string, FileTopicLog>();
  private readonly creations = new Map<string, Promise<FileTopicLog>>();
  private readonly topicListeners: Listeners<[TopicLog]>;
  private readonly claims: LocalClaims;
  private lock: DataDirectoryLock | undefined;
  /** The last failed topic creation. Cleared by a successful creation or when the disk is healthy again. */
  private creationProblem: EngineProblem | undefined;
  private ownership: { readonly checkedAtMs: number; readonly isLost: boolean } = { checkedAtMs: 0, isLost: false };
  private readonly clock: Clock;
  private readonly lockWaitMs: number;
  private readonly startedAtMs: number;

  constructor(
    private readonly deps: FileEngineDependencies,
    options: FileEngineOptions,
  ) {
    this.rootDir = resolve(options.rootDir);
    const { fileSystem, segments, offsetIndexes, checkpoints, logger } = deps;
    this.clock = deps.clock ?? systemClock;
    this.startedAtMs = this.clock.now();
    this.lockWaitMs = options.lockWaitMs ?? 0;
    this.reserve = new DiskReserve(fileSystem, logger, this.rootDir, options.reserveBytes);
    this.synced = new SyncedTopics(fileSystem, logger, this.rootDir);
    this.control = new LogControlStore({ logs: this, logger, location: join(this.rootDir, CONTROL_LOG) });
    this.topicListeners = new Listeners((error) => logger.error(`a topic listener failed: ${errorMessage(error)}`));
    this.claims = new LocalClaims(logger);
    this.logDeps = {
      fileSystem,
      stores: { segments, offsetIndexes },
      checkpoints,
      reserve: this.reserve,
      logger,
      clock: this.clock,
      assertOwned: () => this.assertOwned(),
      appendPermits: new Semaphore(MAX_CONCURRENT_OPERATIONS),
      readPermits: new Semaphore(MAX_CONCURRENT_OPERATIONS),
      checkpointPermits: new Semaphore(MAX_CONCURRENT_OPERATIONS),
      reopenPermits: new Semaphore(MAX_CONCURRENT_REOPENS),
      segmentMaxBytes: options.segmentMaxBytes,
    };
  }

  /**
   * Locks the directory, inspects every topic, fails or repairs, then syncs what a killed process may have left
   * unsynced. In this order, a rejected startup changes nothing and an interrupted one can be repeated.
   * @throws {DataDirectoryLockedError} another broker holds the directory
   * @throws {StartRefusedError} listing every problem found
   */
  async open(): Promise<readonly FileTopicLog[]> {
    await this.ensureRootDirectory();
    const lock = await this.acquireLock().catch((error: unknown) => {
      throw error instanceof FileError ? lockError(error) : error;
    });
    try {
      await this.deps.fileSystem.inStart(() => this.recover());
    } catch (error) {
      await this.deps.files.closeAll();
      await lock.withdraw();
      throw withRemedy(error);
    }
    this.lock = lock;
    await lock.sign();
    const topics = this.allLogs.filter(({ topic }) => !isInternalLog(topic));
    this.deps.logger.log(
      `the data directory ${this.rootDir} has ${topics.length} topic${topics.length === 1 ? '' : 's'}`,
    );
    for (const log of topics) this.announce(log);
    return topics;
  }

  private get allLogs(): FileTopicLog[] {
    return [...this.logs.values()];
  }

  private async recover(): Promise<void> {
    await this.synced.read();
    const topics = await this.inspectTopics();
    await this.deps.fileSystem.syncDirectory(this.rootDir);
    for (const log of await forEachTopic(topics, (topic) => this.recoverTopic(topic))) this.logs.set(log.topic, log);
    await this.control.open();
    await this.reserve.prepare();
    await this.recordSynced(this.allLogs.filter(({ topic }) => !this.synced.isUnchanged(topic)));
    this.synced.endStartup();
  }

  onTopic(listener: (log: TopicLog) => void): () => void {
    for (const log of this.topics.values()) this.topicListeners.call(listener, log);
    return this.topicListeners.add(listener);
  }

  private announce(log: FileTopicLog): void {
    if (isInternalLog(log.topic)) return;
    this.topics.set(log.topic, log);
    this.topicListeners.emit(log);
    this.claims.add(log);
  }

  /** Durably creates the directories of a topic. The first append creates its first segment. */
  async create(topic: string): Promise<FileTopicLog> {
    const problem = isInternalLog(topic) ? undefined : topicProblem(topic);
    if (problem !== undefined) throw new InvalidValueError('topic', topic, problem);
    await this.assertOwned();
    const known = this.logs.get(topic) ?? this.creations.get(topic);
    if (known !== undefined) return known;
    const creation = this.createOnce(topic).finally(() => this.creations.delete(topic));
    this.creations.set(topic, creation);
    return creation;
  }

  private async createOnce(topic: string): Promise<FileTopicLog> {
    try {
      const log = await (mayUseReserve(topic)
        ? this.reserve.use(() => this.createTopic(topic))
        : this.createForPublish(topic));
      this.creationProblem = undefined;
      this.logs.set(topic, log);
      this.announce(log);
      return log;
    } catch (error) {
      const reason = `cannot be created: ${errorMessage(error)}`;
      this.deps.logger.error(`topic ${topic}: ${reason}`);
      if (error instanceof FileError && !isInternalLog(topic)) this.creationProblem = { topic, reason };
      throw error;
    }
  }

  private async createForPublish(topic: string): Promise<FileTopicLog> {
    await this.reserve.admitPublish();
    return this.createTopic(topic);
  }

  private async createTopic(topic: string): Promise<FileTopicLog> {
    const { fileSystem } = this.deps;
    const dir = join(this.rootDir, topic);
    await fileSystem.makeDirectory(dir);
    await fileSystem.makeDirectory(join(dir, CHECKPOINTS_DIRECTORY));
    await fileSystem.syncDirectory(this.rootDir);
    // The directory may already exist and hold files from an earlier crash.
    return this.recoverTopic({ topic, dir, findings: await this.inspection(dir).inspect() });
  }

  async internalLog(name: string): Promise<FileTopicLog | undefined> {
    return isInternalLog(name) ? this.logs.get(name) : undefined;
  }

  async join(dispatcher: string, patterns: readonly string[], onClaim: (claim: Claim) => void): Promise<Membership> {
    return this.claims.join(dispatcher, patterns, onClaim);
  }

  async lead(role: string, onLead: (leadership: Leadership) => void): Promise<Membership> {
    return this.claims.lead(role, onLead);
  }

  async nodes(): Promise<readonly EngineNode[]> {
    const host = hostname();
    return [{ id: host, host, startedAtMs: this.startedAtMs, isSelf: true, ...this.claims.held }];
  }

  async checkpoints(topic?: string): Promise<readonly StoredCheckpoint[]> {
    if (topic !== undefined) return this.topics.get(topic)?.checkpoints.stored ?? [];
    return [...this.topics.values()].flatMap((log) => log.checkpoints.stored);
  }

  async forget(dispatcher: string, topic?: string): Promise<void> {
    const logs = this.allLogs.filter((log) => (topic ?? log.topic) === log.topic && log.checkpoints.has(dispatcher));
    await forEachTopic(logs, (log) => log.checkpoints.forget(dispatcher));
  }

  async freeBytes(): Promise<number | undefined> {
    const room = await this.deps.fileSystem.room(this.rootDir).catch(() => undefined);
    return room?.bytes;
  }

  /**
   * Reports topics that reject appends, topics that hit a full disk, a failed topic creation and a released reserve.
   * All but the first clear once the disk has space and a sync succeeds. They must clear without a publish, or a client
   * that only publishes to a ready broker would wait forever.
   */
  async problems(): Promise<readonly EngineProblem[]> {
    const ownershipProblem = await this.assertOwned().then(
      () => undefined,
      (error: Error) => error.message,
    );
    if (ownershipProblem !== undefined) return [{ reason: ownershipProblem }];
    await this.reserve.refill();
    const full = this.allLogs.filter((log) => log.diskFull !== undefined);
    if ((full.length > 0 || this.creationProblem !== undefined) && (await this.isDiskHealthy())) {
      this.creationProblem = undefined;
      for (const log of full) log.clearDiskFull();
    }
    const problems: EngineProblem[] = [...this.topics.values()].flatMap(({ topic, problem }) =>
      problem === undefined ? [] : [{ topic, reason: problem }],
    );
    if (this.creationProblem !== undefined) problems.push(this.creationProblem);
    if (this.reserve.problem !== undefined) problems.push({ reason: this.reserve.problem.message });
    return problems;
  }

  /**
   * Removing the lock file or moving the data directory lets another broker in. This broker cannot know what the other
   * wrote, so it stops writing for good. The check costs two system calls and runs at most once a second. The loss is
   * logged here, once, because responses to producers contain no paths.
   * @param maxAgeMs maximum age of the cached result
   * @throws {MmmqError} LOCKED, or CLOSED after a clean shutdown
   */
  private async assertOwned(maxAgeMs = OWNERSHIP_CHECK_MS): Promise<void> {
    const { lock, ownership } = this;
    if (lock === undefined) throw new MmmqError(ErrorCode.CLOSED, 'the broker is stopped');
    const nowMs = this.clock.now();
    const sinceCheckMs = nowMs - ownership.checkedAtMs;
    // Also check if the clock moved backwards.
    if (!ownership.isLost && (sinceCheckMs >= maxAgeMs || sinceCheckMs < 0)) {
      this.ownership = { checkedAtMs: nowMs, isLost: false };
      const isLost = !(await lock.isHeld());
      // A concurrent check may have detected the loss already.
      if (isLost && !this.ownership.isLost) {
        this.ownership = { checkedAtMs: nowMs, isLost };
        this.deps.logger.error(this.lostLockMessage);
      }
    }
    if (this.ownership.isLost) throw new MmmqError(ErrorCode.LOCKED, this.lostLockMessage);
  }

  private async acquireLock(): Promise<DataDirectoryLock> {
    const endMs = this.clock.monotonicMs() + this.lockWaitMs;
    for (let isFirst = true; ; isFirst = false) {
      try {
        return await DataDirectoryLock.acquire(this.deps.fileSystem, this.rootDir);
      } catch (error) {
        if (!(error instanceof DataDirectoryLockedError) || this.clock.monotonicMs() >= endMs) throw error;
        if (isFirst)
          this.deps.logger.warn(`the data directory ${this.rootDir} is in use; waiting up to ${this.lockWaitMs} ms`);
        await this.clock.sleep(LOCK_POLL_MS, new WaitEnd());
      }
    }
  }

  private get lostLockMessage(): string {
    return (
      `the lock file of the data directory ${this.rootDir} was removed, or the directory was moved, while ` +
      'this broker was running: another broker may have written there, so this one has stopped writing; ' +
      'stop both, then start one'
    );
  }

  async close(): Promise<void> {
    this.claims.close();
    await this.control.close();
    await Promise.allSettled(this.creations.values());
    // Closing a log truncates its last segment, which must not belong to another broker by now.
    await this.assertOwned(0).catch(() => undefined);
    await Promise.all(this.allLogs.map((log) => log.close()));
    await this.deps.files.closeAll();
    const { lock } = this;
    this.lock = undefined;
    if (lock === undefined) return;
    if (!this.ownership.isLost && (await lock.isHeld())) {
      await this.deps.fileSystem.inStart(() => this.recordSynced(this.allLogs.filter((log) => log.hasChanged)));
    }
    await lock.release();
  }

  /** Records synced topics for the next startup. Skipped on a full disk, where other writes need the space. */
  private async recordSynced(logs: readonly FileTopicLog[]): Promise<void> {
    if (!this.reserve.isIntact) return;
    const synced = logs.filter((log) => log.isSynced).map((log) => log.recordedTopic);
    await this.synced.record(synced, [...this.logs.keys()]);
  }

  private async ensureRootDirectory(): Promise<void> {
    try {
      await ensureDirectory(this.deps.fileSystem, this.rootDir);
    } catch (error) {
      if (!(error instanceof FileError)) throw error;
      throw new MmmqError(
        error.code,
        `the data directory ${this.rootDir} cannot be used (${error.message}): set mmmq.broker.storage.root-dir ` +
          '(embedded: storage.rootDir of BrokerModule) to a directory that this process can write to or create',
        { cause: error },
      );
    }
  }

  private async inspectTopics(): Promise<FoundTopic[]> {
    const { fileSystem, logger } = this.deps;
    const dirs: string[] = [];
    const entries = await fileSystem.list(this.rootDir);
    assertNoIncompleteBackup(this.rootDir, entries);
    for (const entry of entries) {
      if (entry.kind === 'directory' && (topicProblem(entry.name) === undefined || isInternalLog(entry.name)))
        dirs.push(entry.name);
      else if (!entry.name.startsWith('.')) {
        const path = join(this.rootDir, entry.name);
        const problem = problemInPlaceOfTopic(entry);
        logger.warn(problem === undefined ? `ignoring ${path}: not a topic` : `${path}: ${problem}`);
      }
    }
    const errors: MmmqError[] = [];
    const topics = await forEachTopic(dirs, async (topic): Promise<FoundTopic[]> => {
      const dir = join(this.rootDir, topic);
      try {
        const findings = await this.inspection(dir).inspect();
        for (const warning of findings.warnings) logger.warn(warning);
        // An empty directory is an interrupted topic creation, or does not belong to the broker.
        return findings.segments.length > 0 || findings.hasCheckpointsDirectory ? [{ topic, dir, findings }] : [];
      } catch (error) {
        if (!(error instanceof MmmqError)) throw error;
        errors.push(error);
        return [];
      }
    });
    if (errors.length > 0) throw new StartRefusedError(this.rootDir, errors);
    return topics.flat();
  }

  /** Repairs a topic, then syncs everything startup relies on. Whatever becomes visible must survive a power loss. */
  private async recoverTopic({ topic, dir, findings }: FoundTopic): Promise<FileTopicLog> {
    const { fileSystem, segments, offsetIndexes, checkpoints, logger } = this.deps;
    const repair = new TopicRepair(fileSystem, { segments, offsetIndexes }, checkpoints);
    let { segments: segmentsFound, lastCommitStart } = findings;
    for (const step of findings.repairs) {
      if (step.kind !== 'trim') logger.warn(`recovery of ${step.path}: ${step.reason}`);
      try {
        await repair.apply(step);
      } catch (error) {
        if (step.kind !== 'create' || !(error instanceof FileError) || !error.isDiskFull) throw error;
        // A full disk must not block reads, so remove the unpaired file, which needs no space. It cannot stay: if the
        // segment size limit was raised, the next append goes to the previous segment, and no later startup could read
        // that segment next to the leftover file.
        logger.warn(`${error.message}; the segment will be recreated when there is free space`);
        await fileSystem.remove(step.companion);
        segmentsFound = segmentsFound.slice(0, -1);
        lastCommitStart = segmentsFound.at(-1)?.count ?? 0;
      }
    }
    const last = segmentsFound.at(-1);
    if (findings.repairs.length > 0) this.synced.forgetStamps(topic);
    // A topic that needed repair has changed since it was recorded as synced.
    const isUnchanged = findings.repairs.every(({ kind }) => kind === 'trim');
    const synced = isUnchanged ? findings.synced : NOTHING_SYNCED;
    const { hasCheckpointsDirectory } = findings;
    const sync = new TopicSync(fileSystem, segments);
    const isSynced = await sync.sync({ dir, last, lastCommitStart, hasCheckpointsDirectory }, synced);
    return new FileTopicLog(this.logDeps, topic, dir, {
      segments: segmentsFound,
      checkpoints: findings.checkpoints,
      dispatchersWithState: findings.dispatchersWithState,
      isSynced,
    });
  }

  private inspection(dir: string): TopicInspection {
    const { fileSystem, segments, offsetIndexes, checkpoints } = this.deps;
    return new TopicInspection(fileSystem, { segments, offsetIndexes }, checkpoints, dir, this.synced);
  }

  private async isDiskHealthy(): Promise<boolean> {
    const { fileSystem } = this.deps;
    try {
      const { bytes, files } = await fileSystem.room(this.rootDir);
      if (bytes < GROUP_COMMIT_MAX_BYTES || files < FILES_PER_NEW_TOPIC) return false;
      await fileSystem.syncDirectory(this.rootDir);
      return true;
    } catch {
      return false;
    }
  }
}

function lockError(error: FileError): MmmqError {
  const remedy = `make ${error.path} writable for this process, or move it elsewhere if it is not a regular file`;
  return new MmmqError(error.code, `cannot lock the data directory (${error.message}): ${remedy}`, {
    cause: error,
  });
}

/** Adds advice to a disk error during recovery. Completed repairs persist, and the next startup does the rest. */
function withRemedy(error: unknown): unknown {
  if (!(error instanceof FileError)) return error;
  return new MmmqError(error.code, `${error.message}. Startup did not complete; start again when the disk is healthy`, {
    cause: error,
  });
}

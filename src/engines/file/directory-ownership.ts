import type { LoggerService } from '@nestjs/common';
import { WaitEnd, type Clock, type WaitSignal } from '../../common/async/index.js';
import {
  DataDirectoryLock,
  DataDirectoryLockedError,
  ensureDirectory,
  FileError,
  type FileSystem,
} from '../../common/file-system/index.js';
import { ErrorCode, MmmqError } from '../../core/index.js';

const LOCK_POLL_MS = 50;
const OWNERSHIP_CHECK_MS = 1_000;

/** The lock of a data directory, which an engine may share with others in its process. */
export type HeldLock = Pick<DataDirectoryLock, 'followsCrash' | 'isHeld' | 'sign' | 'signOff' | 'release' | 'withdraw'>;

export interface OwnershipDependencies {
  readonly fileSystem: FileSystem;
  readonly logger: LoggerService;
  /** One attempt. By default the engine takes the lock for itself alone. */
  readonly acquireLock?: (rootDir: string) => Promise<HeldLock>;
}

interface LockWait {
  readonly clock: Clock;
  readonly waitMs: number;
  readonly signal: WaitSignal;
  /** Called once, before the first pause. */
  onWait(): void;
}

/**
 * Repeats an attempt while the directory is in use.
 * @throws {DataDirectoryLockedError} after `waitMs`; the signal's reason if it ends the wait
 */
async function waitForLock<T>(attempt: () => Promise<T>, { clock, waitMs, signal, onWait }: LockWait): Promise<T> {
  const endMs = clock.monotonicMs() + waitMs;
  for (let isFirst = true; ; isFirst = false) {
    try {
      return await attempt();
    } catch (error) {
      if (!(error instanceof DataDirectoryLockedError) || clock.monotonicMs() >= endMs) throw error;
      if (isFirst) onWait();
      await clock.sleep(LOCK_POLL_MS, signal);
      if (signal.aborted) throw signal.reason;
    }
  }
}

export function lostLockError(rootDir: string): MmmqError {
  return new MmmqError(
    ErrorCode.LOCKED,
    `the lock file of the data directory ${rootDir} was removed, or the directory was moved, while ` +
      'this process was using it: another process may have written there, so this one has stopped writing; ' +
      'stop both, then start one',
  );
}

/** One broker's hold on its data directory, from startup to shutdown. */
export class DirectoryOwnership {
  /** Whether the previous broker left the directory without closing it. Set by {@link take}. */
  followsCrash = false;
  private lock: HeldLock | undefined;
  private ownership: { readonly checkedAtMs: number; readonly isLost: boolean } = { checkedAtMs: 0, isLost: false };

  constructor(
    private readonly deps: OwnershipDependencies,
    private readonly clock: Clock,
    private readonly rootDir: string,
    private readonly lockWaitMs: number,
  ) {}

  /**
   * Creates the directory if needed, locks it and runs the startup. If that fails, the lock is withdrawn.
   * @throws {DataDirectoryLockedError} another broker holds the directory
   */
  async take(startup: () => Promise<void>): Promise<void> {
    await this.ensureRootDirectory();
    const lock = await this.acquireLock().catch((error: unknown) => {
      throw error instanceof FileError ? lockError(error) : error;
    });
    try {
      await startup();
    } catch (error) {
      await lock.withdraw();
      throw error;
    }
    this.lock = lock;
    this.followsCrash = await lock.followsCrash();
    await lock.sign();
  }

  /** @param lastWrite runs only if the directory still belongs to this broker */
  async release(lastWrite: () => Promise<void>): Promise<void> {
    const { lock } = this;
    this.lock = undefined;
    if (lock === undefined) return;
    if (!this.ownership.isLost && (await lock.isHeld())) {
      await lastWrite();
      await lock.signOff();
    }
    await lock.release();
  }

  /**
   * Removing the lock file or moving the data directory lets another broker in. This broker cannot know what the other
   * wrote, so it stops writing for good. The check costs two system calls and runs at most once a second. The loss is
   * logged here, once, because responses to producers contain no paths.
   * @param maxAgeMs maximum age of the cached result
   * @throws {MmmqError} LOCKED, or CLOSED after a clean shutdown
   */
  async assertOwned(maxAgeMs = OWNERSHIP_CHECK_MS): Promise<void> {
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
        this.deps.logger.error(lostLockError(this.rootDir).message);
      }
    }
    if (this.ownership.isLost) throw lostLockError(this.rootDir);
  }

  private acquireLock(): Promise<HeldLock> {
    const { clock, rootDir, lockWaitMs } = this;
    const { fileSystem, logger, acquireLock } = this.deps;
    return waitForLock(() => acquireLock?.(rootDir) ?? DataDirectoryLock.acquire(fileSystem, rootDir), {
      clock,
      waitMs: lockWaitMs,
      signal: new WaitEnd(),
      onWait: () => logger.warn(`the data directory ${rootDir} is in use; waiting up to ${lockWaitMs} ms`),
    });
  }

  private async ensureRootDirectory(): Promise<void> {
    try {
      await ensureDirectory(this.deps.fileSystem, this.rootDir, 'private');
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
}

function lockError(error: FileError): MmmqError {
  const remedy = `make ${error.path} writable for this process, or move it elsewhere if it is not a regular file`;
  return new MmmqError(error.code, `cannot lock the data directory (${error.message}): ${remedy}`, {
    cause: error,
  });
}

import type { LoggerService } from '@nestjs/common';
import type { Clock } from '../../foundation/common/async/index.js';
import {
  DataDirectoryLock,
  ensureDirectory,
  FileError,
  type FileSystem,
  LOCK_CHECK_MS,
  lostLockError,
} from '../../foundation/common/file-system/index.js';
import { ErrorCode, MmmqError } from '../../foundation/core/index.js';

/** The lock of a data directory, which an engine may share with others in its process. */
export type HeldLock = Pick<DataDirectoryLock, 'followsCrash' | 'isHeld' | 'sign' | 'signOff' | 'release' | 'withdraw'>;

export interface OwnershipDependencies {
  readonly fileSystem: FileSystem;
  readonly logger: LoggerService;
  /** A lock that the caller holds. By default the engine creates the directory, and takes the lock for itself alone. */
  readonly lock?: HeldLock;
}

/** A lock that its holder signs and releases. */
export function borrowedLock(lock: Pick<HeldLock, 'isHeld'>): HeldLock {
  return {
    isHeld: () => lock.isHeld(),
    followsCrash: async () => false,
    sign: nothing,
    signOff: nothing,
    release: nothing,
    withdraw: nothing,
  };
}

/** One broker's hold on its data directory, from startup to shutdown. */
export class DirectoryOwnership {
  /** Whether the previous broker left the directory without closing it. Set by {@link take}. */
  followsCrash = false;
  private lock: HeldLock | undefined;
  private checkedAtMs = 0;
  /** The check in flight. Never rejects. */
  private checking: Promise<void> | undefined;
  private isLost = false;

  constructor(
    private readonly deps: OwnershipDependencies,
    private readonly clock: Clock,
    private readonly rootDir: string,
  ) {}

  /**
   * Creates the directory if needed, locks it and runs the startup. If that fails, the lock is withdrawn.
   * @param startup after long reads, it calls its argument before it writes
   * @throws {DataDirectoryLockedError} another broker holds the directory
   */
  async take(startup: (assertHeld: () => Promise<void>) => Promise<void>): Promise<void> {
    const lock = this.deps.lock ?? (await this.acquireLock());
    try {
      await startup(async () => {
        if (!(await lock.isHeld())) throw lostLockError(this.rootDir);
      });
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
    if (!this.isLost && (await lock.isHeld())) {
      await lastWrite();
      await lock.signOff();
    }
    await lock.release();
  }

  /**
   * Removing the lock file, moving the data directory or mounting it elsewhere lets another broker in. This broker
   * cannot know what the other wrote, so it stops writing for good. The check costs a few system calls and runs at most
   * once a second. The loss is logged here, once, because responses to producers contain no paths.
   * @param maxAgeMs maximum age of the cached result
   * @throws {MmmqError} LOCKED, or CLOSED after a clean shutdown
   */
  async assertOwned(maxAgeMs = LOCK_CHECK_MS): Promise<void> {
    const { lock } = this;
    if (lock === undefined) throw new MmmqError(ErrorCode.CLOSED, 'the broker is stopped');
    // Its result is not known yet, and the previous one has expired.
    if (this.checking !== undefined) await this.checking;
    const nowMs = this.clock.now();
    const sinceCheckMs = nowMs - this.checkedAtMs;
    // Also check if the clock moved backwards.
    if (!this.isLost && (sinceCheckMs >= maxAgeMs || sinceCheckMs < 0)) {
      this.checking ??= this.check(lock, nowMs).finally(() => (this.checking = undefined));
      await this.checking;
    }
    if (this.isLost) throw lostLockError(this.rootDir);
  }

  private async check(lock: HeldLock, nowMs: number): Promise<void> {
    this.isLost = !(await lock.isHeld());
    this.checkedAtMs = nowMs;
    if (this.isLost) this.deps.logger.error(lostLockError(this.rootDir).message);
  }

  private async acquireLock(): Promise<HeldLock> {
    const { fileSystem } = this.deps;
    await ensureRootDirectory(fileSystem, this.rootDir);
    return DataDirectoryLock.acquire(fileSystem, this.rootDir).catch((error: unknown) => {
      throw withLockRemedy(error);
    });
  }
}

export async function ensureRootDirectory(fileSystem: FileSystem, rootDir: string): Promise<void> {
  try {
    await ensureDirectory(fileSystem, rootDir, 'private');
  } catch (error) {
    if (!(error instanceof FileError)) throw error;
    throw new MmmqError(
      error.code,
      `the data directory ${rootDir} cannot be used (${error.message}): set mmmq.broker.storage.root-dir ` +
        '(embedded: store of MmmqModule, or storage.rootDir of BrokerModule) to a directory that this process can ' +
        'write to or create',
      { cause: error },
    );
  }
}

/** Adds the remedy to an error of the disk, and returns any other as it is. */
export function withLockRemedy(error: unknown): unknown {
  if (!(error instanceof FileError)) return error;
  const remedy = `make ${error.path} writable for this process, or move it elsewhere if it is not a regular file`;
  return new MmmqError(error.code, `cannot lock the data directory (${error.message}): ${remedy}`, {
    cause: error,
  });
}

async function nothing(): Promise<void> {}

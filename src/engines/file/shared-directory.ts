import { Semaphore } from '../../common/async/index.js';
import { DataDirectoryLock, type FileSystem, realPathOf } from '../../common/file-system/index.js';
import type { HeldLock } from './directory-ownership.js';
import { FileEngine, type FileEngineDependencies, type FileEngineOptions } from './file-engine.js';

type User = 'broker' | 'queues';

/** The directories whose lock this process holds, by real path. */
const held = new Map<string, SharedDirectory>();
/** The last join or leave of each path. Never rejects. */
const lastChanges = new Map<string, Promise<unknown>>();

/**
 * The lock of a data directory, shared by at most one broker and the job queues of this process. It is held from the
 * first join to the last leave, so no other process gets in between.
 *
 * One engine is open at a time. The queues use the broker's while it runs, and otherwise one of their own. Before a
 * broker opens or closes its engine, it recalls the queues from the one that they use.
 */
export class SharedDirectory {
  /** Held while an engine opens or closes. */
  readonly handover = new Semaphore(1);
  brokerEngine: FileEngine | undefined;
  /** Waits for the queues' operations in flight, and closes their own engine. Call it only during a handover. */
  recallQueues: (() => Promise<void>) | undefined;
  readonly #users = new Set<User>();

  private constructor(
    private readonly path: string,
    readonly lock: DataDirectoryLock,
  ) {}

  /** @throws {DataDirectoryLockedError} another process holds the directory, or another user of this kind does */
  static join(fileSystem: FileSystem, rootDir: string, user: User): Promise<SharedDirectory> {
    const path = realPathOf(rootDir);
    return inOrder(path, async () => {
      let directory = held.get(path);
      // If the directory was removed under its holder, the path names a new one.
      if (directory === undefined || directory.#users.has(user) || !(await directory.lock.isHeld())) {
        directory = new SharedDirectory(path, await DataDirectoryLock.acquire(fileSystem, rootDir));
        held.set(path, directory);
        if (user === 'queues') await directory.lock.signForQueues(true);
      }
      directory.#users.add(user);
      return directory;
    });
  }

  /** @param hasFailed whether the user failed to start, and so must leave no lock file that it has created */
  leave(user: User, hasFailed: boolean): Promise<void> {
    return inOrder(this.path, async () => {
      if (!this.#users.delete(user)) return;
      if (this.#users.has('broker')) return;
      const hasQueues = this.#users.has('queues');
      if (hasQueues || user === 'queues') await this.lock.signForQueues(hasQueues);
      if (hasQueues) return;
      if (held.get(this.path) === this) held.delete(this.path);
      await (hasFailed ? this.lock.withdraw() : this.lock.release());
    });
  }
}

/** A broker's file engine. The job queues of its process may use the same directory. */
export class SharingFileEngine extends FileEngine {
  readonly #joined: { directory?: SharedDirectory | undefined };

  constructor(deps: FileEngineDependencies, options: FileEngineOptions) {
    const joined: { directory?: SharedDirectory | undefined } = {};
    const acquireLock = async (rootDir: string): Promise<HeldLock> => {
      const directory = await SharedDirectory.join(deps.fileSystem, rootDir, 'broker');
      await directory.handover.acquire();
      joined.directory = directory;
      await directory.recallQueues?.();
      return brokerLockOf(directory);
    };
    super({ ...deps, acquireLock }, options);
    this.#joined = joined;
  }

  override async open(): ReturnType<FileEngine['open']> {
    const joined = this.#joined;
    const earlier = joined.directory;
    try {
      const topics = await super.open();
      (joined.directory as SharedDirectory).brokerEngine = this;
      return topics;
    } finally {
      if (joined.directory !== earlier) joined.directory?.handover.release();
    }
  }

  override async close(): Promise<void> {
    const { directory } = this.#joined;
    if (directory?.brokerEngine !== this) return super.close();
    await directory.handover.run(async () => {
      if (directory.brokerEngine !== this) return;
      directory.brokerEngine = undefined;
      await directory.recallQueues?.();
      await super.close();
    });
  }
}

function brokerLockOf(directory: SharedDirectory): HeldLock {
  const { lock } = directory;
  return {
    followsCrash: () => lock.followsCrash(),
    isHeld: () => lock.isHeld(),
    sign: () => lock.sign(),
    signOff: () => lock.signOff(),
    release: () => directory.leave('broker', false),
    withdraw: () => directory.leave('broker', true),
  };
}

/** Without this order, a user could find the lock held by its own process, and be refused. */
function inOrder<T>(path: string, change: () => Promise<T>): Promise<T> {
  const changed = (lastChanges.get(path) ?? Promise.resolve()).then(change);
  const forget = (): void => void (lastChanges.get(path) === settled && lastChanges.delete(path));
  const settled: Promise<void> = changed.then(forget, forget);
  lastChanges.set(path, settled);
  return changed;
}

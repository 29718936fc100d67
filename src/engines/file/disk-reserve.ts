import { createCipheriv } from 'node:crypto';
import { join } from 'node:path';
import type { LoggerService } from '@nestjs/common';
import { Semaphore } from '../../foundation/common/async/index.js';
import {
  FileError,
  OpenMode,
  withFile,
  writeFully,
  type File,
  type FileSystem,
} from '../../foundation/common/file-system/index.js';
import {
  ErrorCode,
  errorMessage,
  isDeadLetterTopic,
  isInternalLog,
  MESSAGE_MAX_BYTES,
  MmmqError,
} from '../../foundation/core/index.js';

/** The leading dot prevents a collision with a topic name. */
export const RESERVE_FILE_NAME = '.mmmq.reserve';

const CHUNK_BYTES = 64 * 1024;
const MIN_JOURNAL_SEGMENT_BYTES = 16 * 1024;
/** Due messages may take half of the reserve, and a copy must fit in the three eighths after that. */
const GROWTH_PER_RECORD_BYTE = 3;
/** The configured size has space for a record of this share, so the reserve grows in such steps. */
const GROWTH_STEP_SHARE = 1 / 16;

/** What the space is kept for, and what a full disk stops. */
const BROKER_WORDS = { purpose: 'dead letters and checkpoints', writes: 'publishes' };
const QUEUES_WORDS = { purpose: 'finishing and removing jobs', writes: 'new jobs' };

/** Dead letters keep deliveries going on a full disk, and internal logs let an operator act on it. */
export function mayUseReserve(topic: string): boolean {
  return isDeadLetterTopic(topic) || isInternalLog(topic);
}

/**
 * For a tool without an engine. The owner rejects new data until it has refilled the empty file. It tries that only at
 * its next write, so the file does not count once the largest refill would fit.
 * @param bytes the configured size
 */
export async function isReserveUsed(fileSystem: FileSystem, rootDir: string, bytes: number): Promise<boolean> {
  const size = withFile(fileSystem, join(rootDir, RESERVE_FILE_NAME), OpenMode.READING, (file) => file.size());
  // A missing or unreadable reserve rejects nothing.
  if ((await size.catch(() => undefined)) !== 0) return false;
  const room = await fileSystem.room(rootDir).catch(() => undefined);
  return (room?.bytes ?? 0) < 2 * bytes + GROWTH_PER_RECORD_BYTE * MESSAGE_MAX_BYTES;
}

/**
 * A placeholder file in the data directory that reserves space for when the disk is full.
 *
 * A producer still has a rejected message, but a dead letter or a dispatcher's first checkpoint that cannot be written
 * blocks deliveries. When such a write finds the disk full, the file is truncated to free its space. Publishes are then
 * rejected (507) until the file is refilled. The content is never read, so deleting the file only loses the reserved
 * space.
 *
 * A journal frees a record's space only after the record has been written elsewhere. So the reserve grows beyond its
 * configured size with the largest record that a journal may hold.
 */
export class DiskReserve {
  private readonly path: string;
  private isFilled = false;
  private releaseCount = 0;
  /** The path is taken by something else, or the file is not writable. Treated like a reserve of 0 bytes. */
  private isUnusable = false;
  private releasing: Promise<boolean> | undefined;
  private releasedForRecovery: Promise<boolean> | undefined;
  private filling: Promise<boolean> | undefined;
  /** The size of the borrowing writes in flight, which the free space may not show yet. */
  private borrowedBytes = 0;
  /** The size of the file while it is filled. Writes borrow shares of it. */
  private currentBytes: number;
  /** The size that a broker gave the file, if job queues use it without one. */
  private keptBytes = 0;
  private readonly words: typeof BROKER_WORDS;
  private readonly fileChanges = new Semaphore(1);

  /**
   * @param bytes the configured size; 0 disables the reserve, so it never rejects a publish
   * @param journalRecordBytes no record in a journal is larger
   * @param keepsSize `bytes` is then only a default, and a file that exists keeps its size
   */
  constructor(
    private readonly fileSystem: FileSystem,
    private readonly logger: LoggerService,
    private readonly rootDir: string,
    private bytes: number,
    private readonly journalRecordBytes: () => number,
    private readonly hasOnlyQueues = false,
    private readonly keepsSize = hasOnlyQueues,
  ) {
    this.words = hasOnlyQueues ? QUEUES_WORDS : BROKER_WORDS;
    this.currentBytes = bytes;
    this.path = join(rootDir, RESERVE_FILE_NAME);
  }

  /** Whether the reserve is filled or disabled, so publishes may use the remaining free space. */
  get isIntact(): boolean {
    return this.isFilled || this.bytes === 0 || this.isUnusable;
  }

  /** Space is freed in whole segments, so on a full disk a journal's segment must fit in the reserve several times. */
  get journalSegmentBytes(): number {
    return this.bytes === 0 ? Infinity : Math.max(this.bytes / 4, MIN_JOURNAL_SEGMENT_BYTES);
  }

  /** Why publishes are rejected, or undefined if they are accepted. */
  get problem(): MmmqError | undefined {
    if (this.isIntact) return undefined;
    const growthBytes = this.neededBytes - this.bytes;
    const growth = growthBytes === 0 ? '' : `, and ${growthBytes} for delayed messages, retries and jobs`;
    const advice = this.hasOnlyQueues
      ? '; free disk space, or remove finished jobs'
      : ` (twice mmmq.broker.storage.reserve-bytes${growth})`;
    return new MmmqError(
      ErrorCode.DISK_FULL,
      `the disk of ${this.rootDir} is full: the remaining space is reserved for ${this.words.purpose} ` +
        `until ${2 * this.bytes + growthBytes} bytes are free${advice}`,
    );
  }

  private get neededBytes(): number {
    return Math.max(this.bytesFor(this.journalRecordBytes()), this.keptBytes);
  }

  private bytesFor(recordBytes: number): number {
    if (this.bytes === 0) return 0;
    const step = Math.ceil(this.bytes * GROWTH_STEP_SHARE);
    return this.bytes + GROWTH_PER_RECORD_BYTE * step * Math.floor(Math.min(recordBytes, MESSAGE_MAX_BYTES) / step);
  }

  /** Brings the file to its size if there is space. Never throws: a missing reserve must not prevent startup. */
  async prepare(): Promise<void> {
    try {
      const size = await this.size();
      if (this.bytes === 0) {
        if (size !== undefined) await this.fileSystem.remove(this.path);
        return;
      }
      if (this.keepsSize && size !== undefined && size > 0)
        [this.bytes, this.keptBytes] = [Math.min(this.bytes, size), size];
      const { neededBytes } = this;
      this.isFilled = size !== undefined && size >= this.bytes;
      this.currentBytes = this.isFilled ? (size as number) : neededBytes;
      if (this.isFilled) await this.resize(neededBytes, 0);
      else if (!(await this.fill())) this.logger.warn(`${this.problem?.message}; ${this.words.writes} are rejected`);
    } catch (error) {
      this.isUnusable = true;
      this.logger.warn(
        `cannot reserve disk space for ${this.words.purpose} (${errorMessage(error)}): ` +
          `move ${this.path} elsewhere or make it writable, then restart`,
      );
    }
  }

  /** Refills a released reserve if there is space. Does no I/O while the reserve is intact. Never throws. */
  async refill(): Promise<void> {
    if (this.isIntact) return;
    try {
      if (await this.fill())
        this.logger.log(`the disk has free space again: refilled ${this.path}; ${this.words.writes} are accepted`);
    } catch (error) {
      this.logger.error(`cannot refill the disk reserve: ${errorMessage(error)}`);
    }
  }

  /**
   * Checks that a publish may use the disk.
   * @throws {MmmqError} DISK_FULL while the remaining space is reserved for dead letters and checkpoints
   */
  async admitPublish(): Promise<void> {
    await this.refill();
    if (this.problem !== undefined) throw this.problem;
  }

  /**
   * Grows the reserve before a message is stored in a journal, so that it can leave the journal on a full disk.
   * @param recordBytes the largest record that the journal may then hold
   * @param appendBytes what must still be free afterwards
   * @throws {MmmqError} DISK_FULL if there is no space for both
   */
  async admitRecord(recordBytes: number, appendBytes: number): Promise<void> {
    const bytes = this.bytesFor(recordBytes);
    if (bytes <= this.currentBytes || this.isUnusable) return;
    const hasGrown = await this.fileChanges.run(
      async () => this.isFilled && (bytes <= this.currentBytes || this.resize(bytes, appendBytes)),
    );
    if (hasGrown) return;
    throw new MmmqError(
      ErrorCode.DISK_FULL,
      `the disk of ${this.rootDir} is full: the message needs ${appendBytes} bytes, and the reserve ` +
        `${bytes - this.currentBytes} more to move it later; free disk space`,
    );
  }

  /**
   * Runs work that must not wait for free space. If the disk is full, releases the reserve and retries once. Only a
   * {@link FileError} is retried, because it means that nothing changed. After any other error, the released space is
   * left for a later attempt.
   */
  async use<T>(work: () => Promise<T>): Promise<T> {
    const releasesBefore = this.releaseCount;
    try {
      return await work();
    } catch (error) {
      const diskError = error instanceof MmmqError && !(error instanceof FileError) ? error.cause : error;
      if (!(diskError instanceof FileError) || !diskError.isDiskFull) throw error;
      if (!(await this.releaseFor(diskError, releasesBefore)) || diskError !== error) throw error;
      return work();
    }
  }

  /** Like {@link use}, before {@link prepare}. It releases the file that the last process has left. */
  async useForRecovery(work: () => Promise<void>): Promise<void> {
    try {
      await work();
    } catch (error) {
      if (!(error instanceof FileError) || !error.isDiskFull || this.isFilled) throw error;
      if ((await this.size()) === undefined || !(await (this.releasedForRecovery ??= this.truncate()))) throw error;
      await work();
    }
  }

  /**
   * Like {@link use}, for a write of `bytes` that must leave all but `share` of the reserve to other writes.
   * @throws {MmmqError} DISK_FULL if it would not
   */
  borrow(bytes: number, share: number, write: () => Promise<void>): Promise<void> {
    return this.use(async () => {
      if (this.isIntact) return write();
      await this.releasing;
      const borrowedBytes = (this.borrowedBytes += bytes);
      try {
        const leftBytes = (await this.fileSystem.room(this.rootDir)).bytes - borrowedBytes;
        if (leftBytes < (1 - share) * this.currentBytes && this.problem !== undefined) throw this.problem;
        await write();
      } finally {
        this.borrowedBytes -= bytes;
      }
    });
  }

  /** Releases the reserve for work that ran out of space, unless it was already released after that work started. */
  private async releaseFor(error: FileError, releasesBefore: number): Promise<boolean> {
    const needsBytes = await this.isOutOfBytes(error);
    return this.releaseCount > releasesBefore || (needsBytes && this.release());
  }

  /**
   * ENOSPC can also mean no free inodes, and freeing bytes does not help then. Quotas do not show in the free space.
   */
  private async isOutOfBytes({ errno }: FileError): Promise<boolean> {
    if (errno === 'EDQUOT') return true;
    return (await this.fileSystem.room(this.rootDir)).bytes < 2 * this.currentBytes;
  }

  /**
   * Concurrent callers share one release.
   * @returns whether space was freed
   */
  private release(): Promise<boolean> {
    if (!this.isFilled) return this.releasing ?? Promise.resolve(false);
    this.isFilled = false;
    this.releasing = this.fileChanges.run(() => this.truncate()).finally(() => (this.releasing = undefined));
    return this.releasing;
  }

  private async truncate(): Promise<boolean> {
    try {
      await this.withFile(OpenMode.EXISTING, async (file) => {
        await file.truncate(0);
        // Some file systems free the blocks only on sync.
        await file.sync();
      });
      this.releaseCount += 1;
      this.logger.warn(
        `the disk is full: released the ${this.currentBytes} bytes of ${this.path} for ${this.words.purpose}; ` +
          `${this.words.writes} are rejected`,
      );
      return true;
    } catch (error) {
      this.logger.error(`the disk is full and the reserve cannot be released: ${errorMessage(error)}`);
      return false;
    }
  }

  private fill(): Promise<boolean> {
    this.filling ??= this.fileChanges.run(() => this.allocate()).finally(() => (this.filling = undefined));
    return this.filling;
  }

  private async allocate(): Promise<boolean> {
    // Filling must leave space for dead letters and checkpoints.
    this.isFilled = await this.extend(0, this.neededBytes, this.bytes);
    return this.isFilled;
  }

  /** Changes the size of the filled file. @returns as {@link extend} */
  private async resize(bytes: number, spareBytes: number): Promise<boolean> {
    if (bytes > this.currentBytes) return this.extend(this.currentBytes, bytes, spareBytes);
    if (bytes < this.currentBytes) await this.withFile(OpenMode.EXISTING, (file) => file.truncate(bytes));
    this.currentBytes = bytes;
    return true;
  }

  /** @returns false if that would leave less than `spareBytes` free */
  private async extend(from: number, to: number, spareBytes: number): Promise<boolean> {
    if ((await this.fileSystem.room(this.rootDir)).bytes < to - from + spareBytes) return false;
    try {
      await this.withFile(OpenMode.EXISTING_OR_NEW, (file) => this.write(file, from, to));
    } catch (error) {
      if (!(error instanceof FileError) || !error.isDiskFull) throw error;
      await this.withFile(OpenMode.EXISTING, (file) => file.truncate(from));
      return false;
    }
    this.currentBytes = to;
    return true;
  }

  /** Writes pseudorandom bytes: a file system could compress zeros or store them as a hole. */
  private async write(file: File, from: number, to: number): Promise<void> {
    const noise = createCipheriv('aes-128-ctr', Buffer.alloc(16), Buffer.from(String(from).padEnd(16)));
    await file.truncate(from);
    for (let position = from; position < to; position += CHUNK_BYTES) {
      await writeFully(file, noise.update(Buffer.alloc(Math.min(CHUNK_BYTES, to - position))), position);
    }
    await file.sync();
  }

  /** @returns undefined if the file does not exist */
  private async size(): Promise<number | undefined> {
    try {
      return await this.withFile(OpenMode.EXISTING, (file) => file.size());
    } catch (error) {
      if (error instanceof FileError && error.isMissing) return undefined;
      throw error;
    }
  }

  private withFile<T>(mode: OpenMode, work: (file: File) => Promise<T>): Promise<T> {
    return withFile(this.fileSystem, this.path, mode, work);
  }
}

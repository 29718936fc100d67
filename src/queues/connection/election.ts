import type { Socket } from 'node:net';
import type { WaitSignal } from '../../common/async/index.js';
import {
  DataDirectoryLock,
  DataDirectoryLockedError,
  ensureDirectory,
  FileError,
  ForeignSocketsError,
  NodeFileSystem,
  PrivateSockets,
} from '../../common/file-system/index.js';
import { ErrorCode, errorMessage, MmmqError } from '../../core/index.js';
import { BrokerPriority, SharedDirectory } from '../../engines/file/index.js';
import { monotonicMs, setTimeout } from '../store/index.js';
import { DirectoryOwner, type OwnerOptions } from './directory-owner.js';
import { OwnerLink } from './owner-link.js';

const POLL_MS = 25;
/** After this long, nobody is about to take over, so the wait is logged and the polls slow down. */
const QUIET_MS = 2_000;
const SLOW_POLL_MS = 200;

export interface ElectionOptions extends OwnerOptions {
  /** A real path. */
  readonly dir: string;
  readonly waitMs: number;
  /** Only the first election creates the directory. A later one would hide that the jobs are gone. */
  readonly isFirst: boolean;
  readonly signal: WaitSignal;
  /** Called before each pause. */
  onWait(reason: string): void;
}

/** Why an attempt found no owner, and what to do if that lasts. */
interface Obstacle {
  readonly reason: string;
  readonly remedy: string;
}

/**
 * Connects to the owner of a directory, or makes this process its owner.
 * @throws {MmmqError} LOCKED after `waitMs`, or why the directory cannot be opened; the signal's reason
 */
export async function elect(options: ElectionOptions): Promise<DirectoryOwner | OwnerLink> {
  const { dir, waitMs, signal, logger } = options;
  const beganAtMs = monotonicMs();
  for (let hasWarned = false; ;) {
    const outcome = await attempt(options, beganAtMs + waitMs).catch((error: unknown) => {
      throw error instanceof FileError ? unusableError(error, options) : error;
    });
    if (!('reason' in outcome)) return outcome;
    const waitedMs = monotonicMs() - beganAtMs;
    if (signal.aborted) throw signal.reason;
    if (waitedMs >= waitMs)
      throw new MmmqError(
        ErrorCode.LOCKED,
        `cannot open the job queues in ${dir} after ${waitMs} ms: ${outcome.reason}; ${outcome.remedy}`,
      );
    options.onWait(outcome.reason);
    if (waitedMs >= QUIET_MS && !hasWarned) logger.warn(`waiting for the job queues in ${dir}: ${outcome.reason}`);
    hasWarned = waitedMs >= QUIET_MS;
    await pause(hasWarned ? SLOW_POLL_MS : POLL_MS);
    if (signal.aborted) throw signal.reason;
  }
}

/** Does not keep the process alive. */
export function pause(ms: number): Promise<void> {
  return new Promise((resolve) => void setTimeout(resolve, ms).unref());
}

async function attempt(options: ElectionOptions, endMs: number): Promise<DirectoryOwner | OwnerLink | Obstacle> {
  const { dir } = options;
  const [fileSystem, sockets] = [new NodeFileSystem(), new PrivateSockets(dir)];
  await (options.isFirst ? ensureDirectory(fileSystem, dir, 'private') : fileSystem.list(dir));
  await sockets.request();
  const reached = PrivateSockets.areSupported ? await reach(sockets, options, endMs) : undefined;
  if (reached instanceof OwnerLink) return reached;
  if (!SharedDirectory.hasBroker(dir)) {
    if (!options.mayServe())
      return (
        reached ?? {
          reason: 'no process serves the directory, and this one has serve: false',
          remedy: 'start a broker there or a process without that option, or raise lockWaitMs if it starts later',
        }
      );
    if (await BrokerPriority.isClaimed(sockets))
      return { reason: 'a broker is taking the directory over', remedy: 'raise lockWaitMs' };
  }
  try {
    return await DirectoryOwner.open(await SharedDirectory.join(fileSystem, dir, 'queues'), options);
  } catch (error) {
    if (!(error instanceof DataDirectoryLockedError)) throw error;
    return reached ?? lockedBy(error);
  }
}

/** @returns undefined if nobody listens */
async function reach(
  sockets: PrivateSockets,
  { dir, logger, signal, onWait }: ElectionOptions,
  endMs: number,
): Promise<OwnerLink | Obstacle | undefined> {
  let socket: Socket | undefined;
  try {
    socket = await sockets.connect('queues');
  } catch (error) {
    const remedy =
      error instanceof ForeignSocketsError ? 'run all processes as the same user' : 'use a directory on a local disk';
    return { reason: `cannot use the socket of their owner (${errorMessage(error)})`, remedy };
  }
  if (socket === undefined) return undefined;
  const ownerOf = async (): Promise<string> =>
    processName(link.pid ?? (await DataDirectoryLock.signerOf(new NodeFileSystem(), dir)));
  const silence = async (): Promise<string> => `${await ownerOf()} owns the directory and does not respond`;
  const link: OwnerLink = new OwnerLink(socket, async (isSilent) => {
    logger.warn(
      isSilent
        ? `waiting for ${await ownerOf()}, which owns the job queues in ${dir} and does not respond: it is paused, ` +
            'or its event loop is blocked; resume or kill it, or give it serve: false'
        : `${await ownerOf()}, which owns the job queues in ${dir}, responds again`,
    );
  });
  for (;;) {
    await Promise.race([link.greeted, pause(SLOW_POLL_MS)]);
    if (!link.isOpen) return undefined;
    if (link.pid !== undefined) return link;
    if (signal.aborted || (link.isSilent && monotonicMs() >= endMs)) break;
    onWait(await silence());
  }
  link.close();
  return { reason: await silence(), remedy: 'resume or kill it, or raise lockWaitMs if it is only busy' };
}

function lockedBy({ owner }: DataDirectoryLockedError): Obstacle {
  if (!PrivateSockets.areSupported)
    return {
      reason: `${processName(owner)} holds the directory, and processes cannot share one on Windows`,
      remedy: 'stop it, connect through a broker with { url }, or raise lockWaitMs if it is shutting down',
    };
  return {
    reason: `${processName(owner)} or an offline tool holds the directory and does not serve it`,
    remedy: 'raise lockWaitMs if it is starting or stopping; otherwise check its log and its version, or stop it',
  };
}

function processName(pid: string): string {
  return pid === '' ? 'another process' : `process ${pid}`;
}

function unusableError(error: FileError, { dir, isFirst }: ElectionOptions): MmmqError {
  const remedy =
    error.isMissing && !isFirst
      ? 'the directory was removed while in use; restore it, or restart this process to begin without its jobs'
      : error.isDiskFull
        ? 'free disk space, or set dir to a directory on another disk'
        : `make ${error.path} writable for this process, or set dir to another directory`;
  return new MmmqError(error.code, `cannot open the job queues in ${dir} (${error.message}): ${remedy}`, {
    cause: error,
  });
}

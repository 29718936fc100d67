// The thread that owns a shared directory, so that its process can be busy. See docs/internals/job-owner.md.
import { type MessagePort, parentPort, workerData } from 'node:worker_threads';
import { monotonicMs } from '../../common/async/index.js';
import {
  avoidThreadPool,
  DataDirectoryLockedError,
  guaranteeSingleProcess,
  NodeFileSystem,
} from '../../common/file-system/index.js';
import { errorMessage, MmmqError, type QueueLogger } from '../../core/index.js';
import { BrokerPriority, SharedDirectory } from '../../engines/file/index.js';
import { DirectoryOwner } from './directory-owner.js';
import { type FromThread, THREAD_PROTOCOL, type ThreadInput, type ToThread } from './thread-messages.js';

/** The least time between two pings. A process that takes longer to respond counts as blocked. */
const PING_MS = 20;

const { protocol, dir, hostKey } = workerData as ThreadInput;
const port = parentPort as MessagePort;
const post: (message: FromThread) => void = port.postMessage.bind(port);
const logger: QueueLogger = {
  warn: (message) => post({ kind: 'log', level: 'warn', message }),
  error: (message) => post({ kind: 'log', level: 'error', message }),
};
const priority = new BrokerPriority(dir);
let owner: DirectoryOwner | undefined;
let steps: Promise<void> = Promise.resolve();
let pingedAtMs = -Infinity;
let hasAnswer = true;

/** The lock clock asks this while there are locks, so an idle process is not woken. */
function isHostBlocked(): boolean {
  if (monotonicMs() - pingedAtMs < PING_MS) return false;
  if (!hasAnswer) return true;
  pingedAtMs = monotonicMs();
  hasAnswer = false;
  post({ kind: 'ping' });
  return false;
}

/** Asks for the directory as a broker does. Processes of every version then leave it alone. */
async function claim(): Promise<void> {
  if (protocol !== THREAD_PROTOCOL) throw new Error('the installed mmmq is another version than the bundled one');
  const isAnnounced = await priority.announce();
  if (!isAnnounced) throw new Error('it cannot listen on a socket there');
  post({ kind: 'ready' });
}

async function open(ownLocks: readonly string[]): Promise<void> {
  let directory: SharedDirectory;
  try {
    directory = await SharedDirectory.join(new NodeFileSystem(), dir, 'queues');
  } catch (error) {
    // A broker was faster, and this process becomes its client.
    if (error instanceof DataDirectoryLockedError) return await close(true);
    throw error;
  }
  await priority.end();
  owner = await DirectoryOwner.open(directory, {
    logger,
    host: { key: hostKey, isBlocked: isHostBlocked, ownLocks },
    mayServe: () => true,
    onUnwanted: () => inOrder(() => close(true)),
  });
}

async function close(isHandover: boolean): Promise<void> {
  await owner?.close(isHandover).catch((error: unknown) => {
    logger.error(`cannot close the job queues in ${dir}: ${errorMessage(error)}`);
  });
  await end({ kind: 'ended' });
}

async function end(message: FromThread): Promise<void> {
  await priority.end();
  post(message);
  // This ends only the thread.
  process.exit();
}

function inOrder(step: () => Promise<void>): void {
  steps = steps.then(step).catch((error: unknown) => {
    const code = error instanceof MmmqError ? error.code : undefined;
    return end({ kind: 'failed', code, message: errorMessage(error) });
  });
}

port.on('message', (message: ToThread) => {
  if (message.kind === 'pong') hasAnswer = true;
  else if (message.kind === 'open') inOrder(() => open(message.ownLocks));
  else if (message.kind === 'close') inOrder(() => close(message.isHandover));
  else
    inOrder(async () => {
      await owner?.store.onWorkersClosed(message.queue);
      post({ kind: 'done', id: message.id });
    });
});
avoidThreadPool();
// Its process has held the lock, so the mount is accepted already.
guaranteeSingleProcess(dir);
inOrder(claim);

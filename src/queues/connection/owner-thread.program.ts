// The thread that owns a shared directory, so that its process can be busy. See docs/internals/directory-owner.md.
import { type MessagePort, parentPort, workerData } from 'node:worker_threads';
import { monotonicMs } from '../../common/async/index.js';
import {
  avoidThreadPool,
  DataDirectoryLockedError,
  guaranteeSingleProcess,
  NodeFileSystem,
  PrivateSockets,
} from '../../common/file-system/index.js';
import { errorMessage, MmmqError, type QueueLogger } from '../../core/index.js';
import { DirectoryHost } from '../../engines/directory/index.js';
import { BrokerPriority, SharedDirectory } from '../../engines/file/index.js';
import { DirectoryOwner } from './directory-owner.js';
import { type FromThread, THREAD_PROTOCOL, type ThreadInput, type ToThread } from './thread-messages.js';

/** The least time between two pings. A process that takes longer to respond counts as blocked. */
const PING_MS = 20;

const { protocol, dir, hostKey, topics } = workerData as ThreadInput;
const port = parentPort as MessagePort;
const post: (message: FromThread) => void = port.postMessage.bind(port);
const logger: QueueLogger = {
  warn: (message) => post({ kind: 'log', level: 'warn', message }),
  error: (message) => post({ kind: 'log', level: 'error', message }),
};
const priority = new BrokerPriority(dir);
const fileSystem = new NodeFileSystem();
const topicsHost =
  topics &&
  new DirectoryHost(
    {
      fileSystem,
      logger: { ...logger, log: (message: string) => post({ kind: 'log', level: 'log', message }) },
      serveQueues,
    },
    // The process may have changed its working directory.
    { storage: { ...topics, rootDir: dir, lockWaitMs: undefined }, access: 'shared', isTakeover: true },
  );
let owner: DirectoryOwner | undefined;
/** The last attempt to open the job queues beside the topics. Never rejects. */
let queuesOpened: Promise<unknown> | undefined;
/** From `QueueStore.handOver`. */
let ownLocks: readonly string[] = [];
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
  // Nodes wait at this socket. A broker's claim would ask for job queues in a directory that has none.
  await topicsHost?.listen();
  const hasQueues = topicsHost === undefined || (await new PrivateSockets(dir).isRequested());
  const isAnnounced = !hasQueues || (await priority.announce());
  if (!isAnnounced) throw new Error('it cannot listen on a socket there');
  post({ kind: 'ready' });
}

/** @param takeDirectory fails with `DataDirectoryLockedError` if a broker was faster */
async function open(takeDirectory: () => Promise<unknown>): Promise<void> {
  try {
    await takeDirectory();
  } catch (error) {
    if (!(error instanceof DataDirectoryLockedError)) throw error;
    await close(true);
  }
}

async function openTopics(host: DirectoryHost, suspects: readonly string[]): Promise<void> {
  await host.open(false);
  for (const suspect of suspects) host.suspects.add(suspect);
  host.admit();
  await priority.end();
}

async function openQueues(): Promise<void> {
  const directory = await SharedDirectory.join(fileSystem, dir, 'queues');
  await priority.end();
  owner = await DirectoryOwner.open(directory, {
    logger,
    host: { key: hostKey, isBlocked: isHostBlocked, ownLocks },
    mayServe: () => true,
    onUnwanted: () => inOrder(() => close(true)),
  });
}

async function serveQueues(): Promise<() => Promise<void>> {
  const opening = openQueues();
  queuesOpened = opening.catch(() => undefined);
  await opening;
  return async () => void (await owner?.close(true));
}

async function close(isHandover: boolean): Promise<void> {
  await (topicsHost ?? owner)?.close(isHandover).catch((error: unknown) => {
    logger.error(`cannot close ${topicsHost === undefined ? 'the job queues in ' : ''}${dir}: ${errorMessage(error)}`);
  });
  await end({ kind: 'ended' });
}

async function end(message: FromThread): Promise<void> {
  await topicsHost?.close().catch(() => undefined);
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
  else if (message.kind === 'open') {
    ownLocks = message.ownLocks;
    if (topicsHost === undefined) inOrder(() => open(openQueues));
  } else if (message.kind === 'open-topics')
    inOrder(() => open(() => openTopics(topicsHost as DirectoryHost, message.suspects)));
  else if (message.kind === 'close') inOrder(() => close(message.isHandover));
  else
    inOrder(async () => {
      await queuesOpened;
      await owner?.store.onWorkersClosed(message.queue);
      post({ kind: 'done', id: message.id });
    });
});
// Many topics sync side by side, which only the thread pool can do.
avoidThreadPool(topics === undefined ? [] : ['write', 'fdatasync', 'fsync']);
if (topics !== undefined) fileSystem.allowInlineWrites();
// Its process has held the lock, so the mount is accepted already.
guaranteeSingleProcess(dir);
inOrder(claim);

import {
  HttpQueueTransport,
  MemoryQueueLog,
  type QueueAccess,
  type QueueLogger,
  QueueStore,
  RemoteQueues,
} from '../queues/index.js';
import { type WaitSignal, WaitEnd } from '../../common/async/index.js';
import { DirectoryQueueLog } from './directory.queue-log.js';
import type { Location } from './location.js';
import { openPostgresQueues, postgresKeyOf } from './postgres-queues.js';

/** There may be no Nest application, and so no Nest logger. */
const logger: QueueLogger = {
  warn: (message) => console.warn(`[mmmq] ${message}`),
  error: (message) => console.error(`[mmmq] ${message}`),
};

/** A queue, worker or other object of BullMQ that uses a place. */
export interface Client {
  readonly id: number;
  readonly connectedAtMs: number;
  name: string;
}

/** One attempt to open a store, and the store if it succeeds. */
interface Opening {
  readonly store: Promise<QueueAccess>;
  /** Aborts when the attempt begins to wait for another process. */
  readonly blocked: WaitEnd;
  readonly end: WaitEnd;
}

/** A directory or a named memory. All connections of a process to it share one store, which closes with the last. */
export class Place {
  static readonly #open = new Map<string, Place>();
  static #lastClientId = 0;

  readonly clients = new Set<Client>();
  #opening: Opening | undefined;
  /** The end of the previous store. Never rejects. */
  #closed: Promise<unknown> = Promise.resolve();

  private constructor(private readonly key: string) {}

  static join(location: Location, name: string): [Place, Client] {
    const key =
      'dir' in location
        ? `dir:${location.dir}`
        : 'postgres' in location
          ? postgresKeyOf(location)
          : JSON.stringify(location);
    const place = Place.#open.get(key) ?? new Place(key);
    const client = { id: (Place.#lastClientId += 1), connectedAtMs: Date.now(), name };
    Place.#open.set(key, place);
    place.clients.add(client);
    return [place, client];
  }

  /**
   * Opens the store unless it is open. After a failure, the next call tries again.
   * @param signal ends this caller's wait for another process. An attempt that need not wait is completed.
   */
  store(location: Location, signal: WaitSignal): Promise<QueueAccess> {
    const { store, blocked } = (this.#opening ??= this.#startOpening(location));
    return new Promise((resolve, reject) => {
      const check = (): void => void (signal.aborted && blocked.aborted && reject(signal.reason));
      for (const each of [signal, blocked]) each.addEventListener('abort', check);
      check();
      void store.then(resolve, reject).finally(() => {
        for (const each of [signal, blocked]) each.removeEventListener('abort', check);
      });
    });
  }

  #startOpening(location: Location): Opening {
    const [blocked, end] = [new WaitEnd(), new WaitEnd()];
    const store = this.#closed.then(() => openStore(location, end, () => blocked.end()));
    store.catch(() => (this.#opening = this.#opening?.store === store ? undefined : this.#opening));
    return { store, blocked, end };
  }

  async leave(client: Client): Promise<void> {
    this.clients.delete(client);
    if (this.clients.size > 0) return;
    const opened = this.#opening?.store.catch(() => undefined);
    this.#opening?.end.end();
    this.#opening = undefined;
    const closing = this.#closed.then(async () => (await opened)?.close());
    const closed = (this.#closed = closing.catch(() => undefined));
    await closed;
    if (this.clients.size === 0 && this.#closed === closed) Place.#open.delete(this.key);
    await closing;
  }
}

async function openStore(location: Location, signal: WaitSignal, onWait: () => void): Promise<QueueAccess> {
  if ('postgres' in location) return openPostgresQueues(location, logger);
  if ('memory' in location) return QueueStore.open(new MemoryQueueLog(), { logger, hasStrictLocks: true });
  if ('url' in location)
    return new RemoteQueues(new HttpQueueTransport(location.url, location.token), { retryForMs: location.retryForMs });
  return QueueStore.open(await DirectoryQueueLog.open({ ...location, logger, signal, onWait }), { logger });
}

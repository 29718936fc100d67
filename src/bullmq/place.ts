import { resolve } from 'node:path';
import { MemoryQueueLog, type QueueLogger, QueueStore } from '../broker/queues/index.js';
import type { Location } from './connection.options.js';
import { openDirectoryLog } from './directory.queue-log.js';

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

/** A directory or a named memory. All connections of a process to it share one store, which closes with the last. */
export class Place {
  static readonly #open = new Map<string, Place>();
  static #lastClientId = 0;

  readonly clients = new Set<Client>();
  #store: Promise<QueueStore> | undefined;
  /** The end of the previous store. Never rejects. */
  #closed: Promise<unknown> = Promise.resolve();

  private constructor(private readonly key: string) {}

  static join(location: Location, name: string): [Place, Client] {
    const key = 'dir' in location ? `dir:${resolve(location.dir)}` : `memory:${location.memory}`;
    const place = Place.#open.get(key) ?? new Place(key);
    const client = { id: (Place.#lastClientId += 1), connectedAtMs: Date.now(), name };
    Place.#open.set(key, place);
    place.clients.add(client);
    return [place, client];
  }

  /** Opens the store unless it is open. After a failure, the next call tries again. */
  store(location: Location): Promise<QueueStore> {
    if (this.#store !== undefined) return this.#store;
    const store = this.#closed.then(() => openStore(location));
    store.catch(() => (this.#store = this.#store === store ? undefined : this.#store));
    return (this.#store = store);
  }

  async leave(client: Client): Promise<void> {
    this.clients.delete(client);
    if (this.clients.size > 0) return;
    const opened = this.#store?.catch(() => undefined);
    this.#store = undefined;
    const closing = this.#closed.then(async () => (await opened)?.close());
    const closed = (this.#closed = closing.catch(() => undefined));
    await closed;
    if (this.clients.size === 0 && this.#closed === closed) Place.#open.delete(this.key);
    await closing;
  }
}

async function openStore(location: Location): Promise<QueueStore> {
  if ('memory' in location) return QueueStore.open(new MemoryQueueLog(), { logger, hasStrictLocks: true });
  return QueueStore.open(await openDirectoryLog(location.dir, location.lockWaitMs, logger), { logger });
}

import { setTimeout } from 'node:timers/promises';
import { Queue, Worker, type Job } from 'bullmq';
import type { Redis } from 'ioredis';
import {
  everyNinth,
  RETRY_WAIT_MS,
  type Client,
  type Committed,
  type Endpoint,
  type Handling,
} from '../generator/client.js';
import { numberedObject, TOPIC, type NumberedMessage } from '../generator/numbered-message.js';
import { connectToRedis, flushAll } from './redis-connection.js';

const DEFAULT_HANDLING: Handling = { concurrency: 100, handlerMs: 0 };
const OPTIONS = { removeOnComplete: true };
const FAILING = { name: 'failing', opts: { attempts: 2, backoff: RETRY_WAIT_MS } };

/** BullMQ: add and addBulk; one worker. A verdict is committed when the job is completed in Redis. */
class BullMqClient implements Client {
  private readonly queue: Queue<NumberedMessage>;
  private worker: Worker<NumberedMessage, number> | undefined;

  constructor(
    private readonly redis: Redis,
    private readonly port: number,
    private readonly handling: Handling,
  ) {
    this.queue = new Queue(TOPIC, { connection: redis });
  }

  publish(number: number): Promise<unknown> {
    return this.queue.add('message', numberedObject(number), OPTIONS);
  }

  publishMany(numbers: readonly number[]): Promise<unknown> {
    return this.queue.addBulk([
      ...everyNinth(numbers, this.handling).map((number) => ({ ...FAILING, data: numberedObject(number) })),
      ...numbers.map((number) => ({ name: 'message', data: numberedObject(number), opts: OPTIONS })),
    ]);
  }

  async consume(committed: Committed): Promise<void> {
    const connection = await connectToRedis(this.port);
    const { concurrency, handlerMs } = this.handling;
    const process = ({ name, data }: Job<NumberedMessage>): Promise<number> => {
      if (name === FAILING.name) return Promise.reject(new Error('unavailable'));
      const number = Number(data.content.number);
      return handlerMs === 0 ? Promise.resolve(number) : setTimeout(handlerMs, number);
    };
    this.worker = new Worker(TOPIC, process, { connection, concurrency });
    this.worker.on('completed', (_job, number) => committed([number]));
    this.worker.on('error', (error) => {
      throw error;
    });
    await this.worker.waitUntilReady();
  }

  async remove(): Promise<void> {
    await this.worker?.close(true);
    await flushAll(this.redis);
    this.redis.disconnect();
  }
}

export async function connectTo({ port, handling = DEFAULT_HANDLING }: Endpoint): Promise<Client> {
  return new BullMqClient(await connectToRedis(port), port, handling);
}

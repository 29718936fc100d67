import { setTimeout } from 'node:timers/promises';
import { Redis } from 'ioredis';

const POLL_EVERY_MS = 20;

/** Opens a connection that pipelines the commands of each event loop iteration and never reconnects. */
export async function connectToRedis(port: number): Promise<Redis> {
  const redis = new Redis({
    host: '127.0.0.1',
    port,
    enableAutoPipelining: true,
    lazyConnect: true,
    // Required by BullMQ. It has no effect without reconnects.
    maxRetriesPerRequest: null,
    retryStrategy: () => null,
  });
  redis.on('error', (error) => {
    throw error;
  });
  await redis.connect();
  return redis;
}

export async function withRedis(port: number, use: (redis: Redis) => Promise<void>): Promise<void> {
  const redis = await connectToRedis(port);
  try {
    await use(redis);
  } finally {
    redis.disconnect();
  }
}

/** Deletes all data, and waits until no rewrite or save is running. */
export async function flushAll(redis: Redis): Promise<void> {
  await waitUntilIdle(redis);
  await redis.flushall();
  // Save now, so that no snapshot is written while other subjects are measured.
  if ((await redis.config('GET', 'save')).toString() !== 'save,') await redis.save();
}

/** Waits until no rewrite or save is running. */
export async function waitUntilIdle(redis: Redis): Promise<void> {
  while (/_in_progress:1/.test(await redis.info('persistence'))) await setTimeout(POLL_EVERY_MS);
}

import type { Pool } from 'pg';
import PgBoss from 'pg-boss-10';
import type { Client, Committed, ConnectTo } from '../generator/client.js';
import { numberedObject, TOPIC, type NumberedMessage } from '../generator/numbered-message.js';
import { poolOf } from './postgresql-pool.js';

const BATCH_SIZE = 100;
/** One loop can work while the other waits for the disk. */
const FETCH_LOOPS = 2;

/**
 * pg-boss: `send`, and `insert` for batches. Two loops fetch 100 jobs at a time and complete them in one statement,
 * without the polling delay of `work`.
 */
class PgBossClient implements Client {
  private fetching: readonly Promise<void>[] = [];
  private isEnding = false;

  constructor(
    private readonly pool: Pool,
    private readonly boss: PgBoss,
  ) {}

  async publish(number: number): Promise<void> {
    if ((await this.boss.send(TOPIC, numberedObject(number))) === null) throw new Error('pg-boss did not accept a job');
  }

  publishMany(numbers: readonly number[]): Promise<unknown> {
    return this.boss.insert(numbers.map((number) => ({ name: TOPIC, data: numberedObject(number) })));
  }

  consume(committed: Committed): Promise<void> {
    this.fetching = Array.from({ length: FETCH_LOOPS }, () => this.fetchAll(committed));
    return Promise.resolve();
  }

  async remove(): Promise<void> {
    this.isEnding = true;
    await Promise.all(this.fetching);
    await this.boss.stop({ graceful: false, wait: true });
    await this.pool.query('drop schema pgboss cascade');
    await this.pool.query('checkpoint');
    await this.pool.end();
  }

  private async fetchAll(committed: Committed): Promise<void> {
    while (!this.isEnding) {
      const jobs = await this.boss.fetch<NumberedMessage>(TOPIC, { batchSize: BATCH_SIZE });
      if (jobs.length === 0) continue;
      await this.boss.complete(
        TOPIC,
        jobs.map(({ id }) => id),
      );
      committed(jobs.map(({ data }) => Number(data.content.number)));
    }
  }
}

export const connectTo: ConnectTo = async ({ port }, concurrency) => {
  const pool = await poolOf(port, concurrency);
  // pg-boss does not prepare its statements, and uses the connections that it is given.
  const db = { executeSql: (text: string, values: unknown[]) => pool.query(text, values) };
  const boss = new PgBoss({ db, supervise: false, schedule: false });
  boss.on('error', (error) => {
    throw error;
  });
  await boss.start();
  await boss.createQueue(TOPIC);
  return new PgBossClient(pool, boss);
};

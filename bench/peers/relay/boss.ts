import type { Pool } from 'pg';
import PgBoss from 'pg-boss-10';

export const QUEUE = 'bench';

/** The same payload size as an event in the outbox benchmark. */
export const JOB = { text: 'x'.repeat(480) };

/** Starts pg-boss on a pool, without maintenance or scheduling. */
export async function startBoss(pool: Pool): Promise<PgBoss> {
  const boss = new PgBoss({
    db: { executeSql: (text: string, values: unknown[]) => pool.query(text, values) },
    supervise: false,
    schedule: false,
  });
  boss.on('error', (error) => {
    throw error;
  });
  await boss.start();
  await boss.createQueue(QUEUE);
  return boss;
}

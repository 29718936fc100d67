import { createHash } from 'node:crypto';
import { Pool } from 'pg';
import { endWithResult, programInput } from '../../harness/program.js';
import { EFFECT, meter, orderOf, PARTITIONS, TOPIC, type Consumption } from './consumption.js';

/** Baseline: the same two rows per transaction on as many connections, with bare `pg` and without Kafka. */
const { count, databaseUrl } = programInput<Consumption>();
const CLAIM = `
  INSERT INTO mmmq_inbox.inbox_consumption (consumer_id, effect_generation, tenant_scope, event_id, document_sha256,
    effect_version, source_reference, created_at)
  VALUES ('billing', 0, $1, $2, $3, 1, $4, now()) ON CONFLICT DO NOTHING`;

const pool = new Pool({ connectionString: databaseUrl });
const counted = meter(count, endWithResult);

async function transact(partition: number): Promise<void> {
  for (let index = partition; ; index += PARTITIONS) {
    const order = orderOf(index);
    const sha256 = createHash('sha256').update(JSON.stringify(order)).digest();
    const client = await pool.connect();
    await client.query('BEGIN');
    await client.query(CLAIM, [`topic/${TOPIC}`, String(order.id), sha256, `kafka:${TOPIC}/${partition}@${index}`]);
    await client.query(EFFECT, [order.id, order.note]);
    counted();
    await client.query('COMMIT');
    client.release();
  }
}

for (let partition = 0; partition < PARTITIONS; partition += 1) void transact(partition);

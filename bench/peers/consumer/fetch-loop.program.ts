import { randomUUID } from 'node:crypto';
import { join } from 'node:path';
import type { Generation } from '../../../dist/kafka/group/index.js';
import { PACKAGE_DIST } from '../../harness/package-dist.js';
import { endWithResult, programInput } from '../../harness/program.js';
import { meter, PARTITIONS, TOPIC, type Consumption } from './consumption.js';
import { openTransport } from './kafka-parts.js';

type Fetch = typeof import('../../../dist/kafka/fetch/index.js');
type Group = typeof import('../../../dist/kafka/group/index.js');

/** Baseline: fetches, parses and commits as often as the consumer, over the same client, and does nothing else. */
const { port, count, maxUncommitted } = programInput<Consumption>();
const { KafkaReader } = (await import(join(PACKAGE_DIST, 'kafka/fetch/index.js'))) as Fetch;
const { GroupMember } = (await import(join(PACKAGE_DIST, 'kafka/group/index.js'))) as Group;
/** The consumer's default. */
const FETCH_BYTES = 256 * 1024;

const transport = await openTransport(port);
const reader = new KafkaReader(transport);
const counted = meter(count, endWithResult);

async function consume(generation: Generation, partition: number): Promise<void> {
  for (let offset = 0; ;) {
    const { records, nextOffset } = await reader.fetch({ topic: TOPIC, partition, offset }, { maxBytes: FETCH_BYTES });
    for (const [index, record] of records.entries()) {
      JSON.parse(String(record.value));
      counted();
      if ((index + 1) % maxUncommitted === 0 || index + 1 === records.length)
        await generation.commit({ topic: TOPIC, partition, offset: record.offset + 1 });
    }
    offset = nextOffset;
  }
}

new GroupMember(transport, {
  groupId: randomUUID(),
  protocolType: 'bench',
  protocolName: 'all',
  sessionTimeoutMs: 30_000,
  rebalanceTimeoutMs: 30_000,
  heartbeatIntervalMs: 3000,
  metadata: () => Buffer.alloc(0),
  assign: () => new Map(),
  onAssigned(generation) {
    for (let partition = 0; partition < PARTITIONS; partition += 1) void consume(generation, partition);
  },
  onRevoked: () => undefined,
  onError: (error) => console.error(String(error)),
}).start();

import type { Benchmark } from '../../harness/benchmark.js';
import { inOneBlock } from '../../harness/contender.js';
import { publishesTo } from '../../harness/load-generator.js';
import { ofBatches } from '../../harness/per-message.js';
import { measureLoad } from '../generator/generator.js';
import { MESSAGE_BYTES } from '../generator/numbered-message.js';
import { startBroker, endpointOf } from '../servers/broker.server.js';
import type { Subject } from '../servers/subject.js';
import { compare, WARM_UPS } from './comparison.js';

const BATCH_SIZE = 500;
const BATCHES_IN_FLIGHT = 4;
export const TITLE = `${BATCHES_IN_FLIGHT} batches of ${BATCH_SIZE} × ${MESSAGE_BYTES} B in flight`;
export const WORK = {
  kind: 'batch',
  concurrency: BATCHES_IN_FLIGHT,
  batchSize: BATCH_SIZE,
  outstanding: 0,
  warmUps: WARM_UPS,
} as const;

export function batch(subjects: readonly Subject[]): Benchmark {
  return {
    name: 'batch',
    description: 'with batches synced before the response, no other system is faster; for Kafka see beside-kafka',

    async measure(bench) {
      const broker = await startBroker(bench);
      const workload = {
        clients: BATCHES_IN_FLIGHT,
        messageBytes: MESSAGE_BYTES,
        topics: 1,
        messagesPerRequest: BATCH_SIZE,
      };
      const results = await compare(bench, {
        title: TITLE,
        work: WORK,
        ours: {
          'mmmq via undici': () => measureLoad(bench, endpointOf(broker), WORK),
          'mmmq via producer': () => measureLoad(bench, { ...endpointOf(broker), client: 'producer' }, WORK),
          mmmq: () =>
            inOneBlock(
              bench.scale,
              publishesTo(bench, broker, workload, '/messages/batch').then((batches) => ofBatches(batches, BATCH_SIZE)),
            ),
        },
        subjects,
        shouldBeat: ['Redis Streams', 'NATS JetStream', 'RabbitMQ', 'PostgreSQL', 'pg-boss 10', 'BullMQ'],
      });
      await broker.stop();
      return results;
    },
  };
}

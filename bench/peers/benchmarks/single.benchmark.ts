import type { Benchmark } from '../../harness/benchmark.js';
import { inOneBlock } from '../../harness/contender.js';
import { publishesTo } from '../../harness/load-generator.js';
import { measureLoad } from '../generator/generator.js';
import { MESSAGE_BYTES } from '../generator/numbered-message.js';
import { startBroker, endpointOf } from '../servers/broker.server.js';
import type { Subject } from '../servers/subject.js';
import { compare, WARM_UPS } from './comparison.js';

const IN_FLIGHT = 64;
export const TITLE = `${IN_FLIGHT} in flight, ${MESSAGE_BYTES} B`;
export const WORK = {
  kind: 'single',
  concurrency: IN_FLIGHT,
  batchSize: 1,
  outstanding: 0,
  warmUps: WARM_UPS,
} as const;

export function single(subjects: readonly Subject[]): Benchmark {
  return {
    name: 'single',
    description:
      'with concurrent publishes synced before the response, no other system is faster, ' +
      'except possibly Redis Streams; for Kafka see beside-kafka',

    async measure(bench) {
      const broker = await startBroker(bench);
      const results = await compare(bench, {
        title: TITLE,
        work: WORK,
        ours: {
          'mmmq via producer': () => measureLoad(bench, { ...endpointOf(broker), client: 'producer' }, WORK),
          mmmq: () =>
            inOneBlock(
              bench.scale,
              publishesTo(bench, broker, { clients: IN_FLIGHT, messageBytes: MESSAGE_BYTES, topics: 1 }),
            ),
          'mmmq via undici': () => measureLoad(bench, endpointOf(broker), WORK),
        },
        subjects,
        shouldBeat: ['NATS JetStream', 'RabbitMQ', 'PostgreSQL', 'pg-boss 10', 'BullMQ'],
      });
      await broker.stop();
      return results;
    },
  };
}

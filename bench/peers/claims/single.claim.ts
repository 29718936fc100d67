import type { Claim } from '../../harness/claim.js';
import { publishTo } from '../../harness/load-generator.js';
import { putUnderLoad } from '../generator/generator.js';
import { MESSAGE_BYTES } from '../generator/numbered-message.js';
import { startBroker, targetOf } from '../servers/broker.server.js';
import type { Subject } from '../servers/subject.js';
import { compare, WARM_UPS } from './comparison.js';

const IN_FLIGHT = 64;
const WORK = { kind: 'single', concurrency: IN_FLIGHT, batchSize: 1, outstanding: 0, warmUps: WARM_UPS } as const;
/** So many times the rounds for a peer that is nearer to the broker than two rounds are to each other. */
const CLOSE_ROUNDS = 5;

export function single(subjects: readonly Subject[]): Claim {
  return {
    name: 'single',
    about: 'many publishes at once, each on the disk before its answer: none of those that also sync is faster, but Redis Streams perhaps',

    async measure(bench) {
      const broker = await startBroker(bench);
      const title = `${IN_FLIGHT} in flight, ${MESSAGE_BYTES} B`;
      const byProducer = { 'mmmq by its producer': () => putUnderLoad(bench, { ...targetOf(broker), client: 'producer' }, WORK) };
      const all = await compare(bench, {
        title,
        work: WORK,
        ours: {
          ...byProducer,
          mmmq: () => publishTo(broker, bench.scale, { clients: IN_FLIGHT, messageBytes: MESSAGE_BYTES, topics: 1 }),
          'mmmq by undici': () => putUnderLoad(bench, targetOf(broker), WORK),
        },
        subjects,
        before: ['NATS JetStream', 'RabbitMQ', 'PostgreSQL', 'pg-boss', 'BullMQ'],
      });
      const rounds = CLOSE_ROUNDS * bench.scale.rounds;
      const kafka = await compare(bench, {
        title: `${title}, ${rounds} rounds`,
        work: WORK,
        rounds,
        ours: byProducer,
        subjects: subjects.filter(({ peer, manner }) => peer === 'Kafka' && manner === 'synced'),
        before: ['Kafka'],
      });
      await broker.stop();
      return { tables: [...all.tables, ...kafka.tables], bars: [...all.bars, ...kafka.bars] };
    },
  };
}

import type { Claim } from '../../harness/claim.js';
import { programPath } from '../../harness/program.js';
import type { ServerProcess } from '../../harness/server-process.js';
import { putUnderLoad } from '../generator/generator.js';
import { MESSAGE_BYTES } from '../generator/numbered-message.js';
import { startBroker, targetOf } from '../servers/broker.server.js';
import type { Subject } from '../servers/subject.js';
import { compare } from './comparison.js';
import { WORK } from './single.claim.js';

/** So many times the rounds: the two are nearer to each other than two rounds of one are, and the JVM goes on getting faster for several. */
const ROUNDS_FACTOR = 5;

export function singleKafka(subjects: readonly Subject[]): Claim {
  return {
    name: 'single-kafka',
    about: 'many publishes at once beside Kafka, and beside the least that a server of this format can do (U)',

    async measure(bench) {
      const broker = await startBroker(bench);
      const least = await bench.serve(programPath('yardsticks', 'unread-batch'), { input: await bench.directory() });
      const producerTo = (server: ServerProcess) => () => putUnderLoad(bench, { ...targetOf(server), client: 'producer' }, WORK);
      const kafka = subjects.filter(({ peer, manner }) => peer === 'Kafka' && manner === 'synced');
      const findings = await compare(bench, {
        title: `${WORK.concurrency} in flight, ${MESSAGE_BYTES} B`,
        work: WORK,
        rounds: (kafka.length === 0 ? 1 : ROUNDS_FACTOR) * bench.scale.rounds,
        ours: { 'mmmq by its producer': producerTo(broker), 'U by the producer': producerTo(least) },
        subjects: kafka,
        before: ['Kafka'],
      });
      await Promise.all([broker.stop(), least.stop()]);
      return findings;
    },
  };
}

import type { Benchmark } from '../../harness/benchmark.js';
import type { Measurement } from '../../harness/measurement.js';
import type { Workbench } from '../../harness/workbench.js';
import type { ClientName, Endpoint } from '../generator/client.js';
import { measureLoad } from '../generator/generator.js';
import { startKafkaNodes } from '../servers/kafka-nodes.server.js';
import type { Subject } from '../servers/subject.js';
import * as batch from './batch.benchmark.js';
import { compare } from './comparison.js';

const DIRECT = 'Kafka producer of mmmq, direct';
const TARGET_RATIO = 0.5;
/** The nodes are new in every block, so a long warm-up would make the run very long. */
const WORK = { ...batch.WORK, warmUps: 2 };

/** `mmmq/producer` gives every message an id, and the requests of `undici` have none. */
export function kafkaEngine(subjects: readonly Subject[]): Benchmark {
  const kafka = subjects.find(({ peer, mode }) => peer === 'Kafka' && mode === 'defaults')?.endpoint;
  return {
    name: 'kafka-engine',
    description: 'batches through the Kafka engine reach half the rate of the Kafka producer writing directly',

    async measure(bench) {
      const rule = { atLeast: TARGET_RATIO };
      if (kafka === undefined)
        return { tables: [], targets: [{ label: `per second / ${DIRECT}`, measured: undefined, rule }] };
      const direct = (): Promise<Measurement> => measureLoad(bench, { ...kafka, client: 'kafka-producer' }, WORK);
      // Kafka's first responses are slow, which would penalize the first subject.
      await direct();
      return compare(bench, {
        title: batch.TITLE,
        work: WORK,
        ours: {
          'producer, 1 node': () => measureNodes(bench, kafka, 1, 'producer'),
          'producer, 3 nodes': () => measureNodes(bench, kafka, 3, 'producer'),
          'undici, 1 node': () => measureNodes(bench, kafka, 1, 'broker'),
          'undici, 3 nodes': () => measureNodes(bench, kafka, 3, 'broker'),
          [DIRECT]: direct,
        },
        minRatios: { [DIRECT]: TARGET_RATIO },
        subjects: [],
        shouldBeat: [],
      });
    },
  };
}

async function measureNodes(
  bench: Workbench,
  kafka: Endpoint,
  count: number,
  client: ClientName,
): Promise<Measurement> {
  const { endpoint, stop } = await startKafkaNodes(bench, kafka, count);
  try {
    return await measureLoad(bench, { ...endpoint, client }, WORK);
  } finally {
    await stop();
  }
}

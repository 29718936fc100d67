import { join } from 'node:path';
import type { Benchmark } from '../../harness/benchmark.js';
import { runProgram } from '../../harness/program.js';
import { interleaved } from '../../harness/rounds.js';
import { ratioOf, seriesOf } from '../../harness/statistics.js';
import { PARTITIONS, type ConsumptionFigures } from '../consumer/consumption.js';
import { newTopic, type KafkaTopic } from '../publisher/kafka-topic.js';
import type { Subject } from '../servers/subject.js';
import { fillTopic } from './kafka-consumer.benchmark.js';

/** A new group that reads `count` records, and writes an event for each. */
export interface Transform {
  readonly topic: string;
  readonly output: KafkaTopic;
  readonly count: number;
  /** Records of one partition between its commits. */
  readonly size: number;
  readonly isTransactional: boolean;
}

const TOPIC = 'bench.transactions';
const SIZE = 100;
const PROGRAM = join(import.meta.dirname, '../consumer/transform.program.js');
const TARGET = { label: `transactions of ${SIZE} records: per second / without them`, rule: { atLeast: 0.7 } };

/** Compares the option `transaction` with the same consumer and the Kafka publisher. */
export function kafkaTransactions(subjects: readonly Subject[]): Benchmark {
  const port = subjects.find(({ peer, mode }) => peer === 'Kafka' && mode === 'defaults')?.endpoint.port;
  return {
    name: 'kafka-transactions',
    description: 'a Kafka transaction adds little to consuming records and publishing events',

    async measure({ scale: { rounds, deliveryCount } }) {
      if (port === undefined) return { tables: [], targets: [{ ...TARGET, measured: undefined }] };
      await fillTopic(port, deliveryCount, TOPIC);
      const output = await newTopic(port, `${TOPIC}.out`, PARTITIONS);
      const runOf = (isTransactional: boolean) => (): Promise<ConsumptionFigures> =>
        runProgram(PROGRAM, { topic: TOPIC, output, count: deliveryCount / 4, size: SIZE, isTransactional });
      // Warm up Kafka, whose first transactions are slow.
      await runOf(true)();
      const results = await interleaved(rounds, 'transactions', { with: runOf(true), without: runOf(false) });
      const rows = Object.entries(results).map(([name, figures]) => [
        `${name} transactions`,
        seriesOf(figures, ({ perSecond }) => perSecond),
        seriesOf(figures, ({ cpuMicros }) => cpuMicros),
      ]);
      return {
        tables: [{ columns: [`${PARTITIONS} partitions, 256 B`, 'per second', 'CPU µs/op'], rows }],
        targets: [{ ...TARGET, measured: ratioOf(results.with, results.without, ({ perSecond }) => perSecond) }],
      };
    },
  };
}

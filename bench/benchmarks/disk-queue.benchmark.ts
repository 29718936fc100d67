import { runRecordLoop } from '../baselines/record-loop.js';
import type { Benchmark } from '../harness/benchmark.js';
import { runDiskQueue } from '../harness/disk-queue.js';
import { interleaved } from '../harness/rounds.js';
import { ratioOf, seriesOf } from '../harness/statistics.js';

const MESSAGE_BYTES = 256;
const SYNC_EVERY = 2_500;

export const diskQueue: Benchmark = {
  name: 'disk-queue',
  description: 'a disk queue is about as fast as a bare loop of writes or reads, with a sync every 2500',

  async measure(bench) {
    const { scale } = bench;
    const directory = await bench.directory();
    const common = {
      ...scale,
      directory,
      messageBytes: MESSAGE_BYTES,
      syncEvery: SYNC_EVERY,
      count: scale.deliveryCount,
    };
    const results = await interleaved(scale.rounds, 'disk-queue', {
      'put, 64 producers': () => runDiskQueue({ ...common, operation: 'put', producers: 64 }),
      'put, 1 producer': () => runDiskQueue({ ...common, operation: 'put', producers: 1 }),
      'bare append loop': () => runRecordLoop({ ...common, operation: 'append' }),
      take: () => runDiskQueue({ ...common, operation: 'take', producers: 1 }),
      'bare read loop': () => runRecordLoop({ ...common, operation: 'read' }),
    });
    const append = results['bare append loop'];
    const read = results['bare read loop'];
    const rows = Object.entries(results).map(([subject, rounds]) => [
      subject,
      seriesOf(rounds, ({ perSecond }) => perSecond),
      seriesOf(rounds, ({ cpuMicros }) => cpuMicros),
      ratioOf(rounds, append, ({ perSecond }) => perSecond),
      ratioOf(rounds, read, ({ perSecond }) => perSecond),
    ]);
    return {
      tables: [
        { columns: ['256 B, sync every 2500', 'per second', 'CPU µs/op', '/ append loop', '/ read loop'], rows },
      ],
      targets: [
        {
          label: 'put, 64 producers: per second / bare append loop',
          measured: ratioOf(results['put, 64 producers'], append, ({ perSecond }) => perSecond),
          rule: { atLeast: 0.5 },
        },
        {
          label: 'put, 1 producer: per second / bare append loop',
          measured: ratioOf(results['put, 1 producer'], append, ({ perSecond }) => perSecond),
          rule: { atLeast: 0.25 },
        },
        {
          label: 'take: per second / bare append loop',
          measured: ratioOf(results.take, append, ({ perSecond }) => perSecond),
          rule: { atLeast: 0.5 },
        },
      ],
    };
  },
};

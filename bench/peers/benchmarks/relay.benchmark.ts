import { MEASUREMENT_COLUMNS, measurementCells } from '../../benchmarks/measurement.table.js';
import type { Benchmark, Table } from '../../harness/benchmark.js';
import { runAppends } from '../../harness/outbox-append.js';
import { newOutbox, runRelay, storeEvents, type OutboxFigures } from '../../harness/outbox.js';
import { newDatabase } from '../../harness/postgres.js';
import { interleaved } from '../../harness/rounds.js';
import type { Scale } from '../../harness/scale.js';
import { ratioOf, seriesOf } from '../../harness/statistics.js';
import { runBoss, runBossAppends } from '../relay/boss-relay.js';
import type { Subject } from '../servers/subject.js';

const SHAPES = [
  { name: '8 workers, one at a time', workers: 8, size: 1 },
  { name: '2 workers, 32 at a time', workers: 2, size: 32 },
] as const;
const WRITERS = 8;

/** Compares the outbox and pg-boss on one PostgreSQL: storing work in a business transaction, and processing it. */
export function relay(subjects: readonly Subject[]): Benchmark {
  const port = subjects.find(({ peer }) => peer === 'pg-boss 10')?.endpoint.port;
  return {
    name: 'relay',
    description:
      'the outbox and pg-boss: work is stored in a business transaction, claimed and completed; ' +
      'pg-boss keeps no per-aggregate order',

    async measure({ scale }) {
      if (port === undefined) return { tables: [], targets: [] };
      const server = `postgresql://bench@127.0.0.1:${port}/postgres`;
      return { tables: [await claims(scale, server), await appends(scale, server)], targets: [] };
    },
  };
}

async function claims({ rounds, outbox: { events, scopes } }: Scale, server: string): Promise<Table> {
  const stored = async (): Promise<string> => {
    const url = await newOutbox(server);
    await storeEvents(url, 'due', events, scopes, 'due');
    return url;
  };
  const results = await interleaved(
    rounds,
    'relay',
    Object.fromEntries(
      SHAPES.flatMap(({ name, workers, size }) => [
        [`mmmq, ${name}`, async () => runRelay({ url: await stored(), count: events, workers, fanIn: size })],
        [
          `pg-boss 10, ${name}`,
          async () => runBoss({ url: await newDatabase(server), count: events, workers, batchSize: size }),
        ],
      ]),
    ) as Record<string, () => Promise<OutboxFigures>>,
  );
  return {
    columns: [`${events} stored`, 'per second', 'claim p50 ms', 'claim p99 ms', 'CPU µs/op', 'mmmq / pg-boss 10'],
    rows: SHAPES.flatMap(({ name }) => {
      const [ours, theirs] = [results[`mmmq, ${name}`] ?? [], results[`pg-boss 10, ${name}`] ?? []];
      return [
        [`mmmq, ${name}`, ...cells(ours), ratioOf(ours, theirs, ({ perSecond }) => perSecond)],
        [`pg-boss 10, ${name}`, ...cells(theirs), undefined],
      ];
    }),
  };
}

async function appends(scale: Scale, server: string): Promise<Table> {
  const outbox = await newOutbox(server);
  const results = await interleaved(scale.rounds, 'relay, append', {
    'with an event': () => runAppends({ ...scale, url: outbox, writers: WRITERS, hasEvent: true }),
    'with a pg-boss 10 job': () => runBossAppends({ ...scale, url: outbox, writers: WRITERS }),
    bare: () => runAppends({ ...scale, url: outbox, writers: WRITERS, hasEvent: false }),
  });
  return {
    columns: [`business transactions, ${WRITERS} writers`, ...MEASUREMENT_COLUMNS.slice(0, 4), 'this / bare'],
    rows: Object.entries(results).map(([name, rounds]) => [
      name,
      ...measurementCells(rounds).slice(0, 4),
      ratioOf(rounds, results.bare, ({ perSecond }) => perSecond),
    ]),
  };
}

function cells(figures: readonly OutboxFigures[]): Table['rows'][number] {
  return [
    seriesOf(figures, ({ perSecond }) => perSecond),
    seriesOf(figures, ({ claimP50Ms }) => claimP50Ms),
    seriesOf(figures, ({ claimP99Ms }) => claimP99Ms),
    seriesOf(figures, ({ cpuMicros }) => cpuMicros),
  ];
}

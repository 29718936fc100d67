import type { Benchmark, Results } from '../../harness/benchmark.js';
import type { Measurement } from '../../harness/measurement.js';
import type { Workbench } from '../../harness/workbench.js';
import { poolOf } from '../clients/postgresql-pool.js';
import type { ClientName, Endpoint } from '../generator/client.js';
import { measureLoad, type Work } from '../generator/generator.js';
import { startNodes, type DispatcherSettings } from '../servers/broker.server.js';
import { nameOf, type Subject } from '../servers/subject.js';
import { compare } from './comparison.js';
import * as delivery from './delivery.benchmark.js';
import * as single from './single.benchmark.js';

const TARGET_RATIO = 2;

/** One way of using the engine. The target applies to the first of a benchmark. */
interface Setup {
  readonly nodes: number;
  readonly client: ClientName;
  readonly dispatcher?: DispatcherSettings;
}

export function postgresPublish(subjects: readonly Subject[], commitMs: number | undefined): Benchmark {
  return {
    name: 'postgres-publish',
    description: 'the PostgreSQL engine takes twice as many concurrent publishes as pg-boss 10 on the same server',
    measure: (bench) =>
      besidePgBoss(
        bench,
        subjects,
        commitMs,
        single.TITLE,
        { ...single.WORK, warmUps: 2 },
        {
          'producer, 1 node': { nodes: 1, client: 'producer' },
          'producer, 3 nodes': { nodes: 3, client: 'producer' },
          'undici, 1 node': { nodes: 1, client: 'broker' },
          'undici, 3 nodes': { nodes: 3, client: 'broker' },
        },
      ),
  };
}

export function postgresDelivery(subjects: readonly Subject[], commitMs: number | undefined): Benchmark {
  const batches = { batch: { 'max-messages': delivery.WORK.batchSize } };
  return {
    name: 'postgres-delivery',
    description:
      'from publish to committed ACK, the PostgreSQL engine is twice as fast as pg-boss 10 on the same server',
    measure: (bench) =>
      besidePgBoss(bench, subjects, commitMs, delivery.TITLE, delivery.WORK, {
        'batches, 1 node': { nodes: 1, client: 'broker', dispatcher: batches },
        'batches, 3 nodes': { nodes: 3, client: 'broker', dispatcher: batches },
        'single messages, 1 node': { nodes: 1, client: 'broker', dispatcher: {} },
      }),
  };
}

async function besidePgBoss(
  bench: Workbench,
  all: readonly Subject[],
  commitMs: number | undefined,
  title: string,
  work: Work,
  setups: Readonly<Record<string, Setup>>,
): Promise<Results> {
  const boss = all.find(({ peer }) => peer === 'pg-boss 10');
  const rule = { atLeast: TARGET_RATIO };
  if (boss === undefined)
    return { tables: [], targets: [{ label: 'per second / pg-boss 10', measured: undefined, rule }] };
  const ours = Object.entries(setups).map(
    ([name, setup]) => [name, () => measureNodes(bench, boss.endpoint, setup, work)] as const,
  );
  const comparison = {
    title: commitMs === undefined ? title : `${title}, ${commitMs} ms commit`,
    work,
    ours: Object.fromEntries(ours),
    minRatios: { [nameOf(boss)]: TARGET_RATIO },
    subjects: [boss],
    shouldBeat: [],
  };
  await delayCommits(boss.endpoint, commitMs ?? 0);
  try {
    return await compare(bench, comparison);
  } finally {
    await delayCommits(boss.endpoint, 0);
  }
}

/** It applies to new connections. As with a slow disk, the commits that arrive during one delay share a flush. */
async function delayCommits({ port }: Endpoint, commitMs: number): Promise<void> {
  const pool = await poolOf(port, 1);
  const alter = 'ALTER DATABASE postgres SET';
  await pool
    .query(`${alter} commit_delay = ${commitMs * 1_000}; ${alter} commit_siblings = 0`)
    .finally(() => pool.end());
}

/** The nodes run only during their own block, because they poll the server. */
async function measureNodes(bench: Workbench, database: Endpoint, setup: Setup, work: Work): Promise<Measurement> {
  const { endpoint, stop } = await startNodes(bench, database, setup.nodes, setup.dispatcher);
  try {
    return await measureLoad(bench, { ...endpoint, client: setup.client }, work);
  } finally {
    await stop();
  }
}

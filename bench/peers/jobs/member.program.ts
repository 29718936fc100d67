import { setTimeout } from 'node:timers/promises';
import { serveCalls } from '../../harness/called-program.js';
import { programInput } from '../../harness/program.js';
import { MAX_CONNECTIONS } from '../clients/max-connections.js';
import { BULK_SIZE, CONCURRENCY } from './application.js';
import { type JobStore, useStore } from './job-store.js';
import { type JobSystem, machineMs, type MemberCalls } from './member.js';

const NAME = 'bench';
/** 250 bytes as JSON. */
const DATA = { text: 'x'.repeat(239) };
const BOSS_IDLE_MS = 5;

interface Library {
  /** @param groups one entry per job */
  readonly add: (groups: readonly (number | undefined)[]) => Promise<unknown>;
  readonly work: () => Promise<unknown>;
}

const progress = { completed: 0, lastMs: 0 };

function countCompleted(count = 1): void {
  progress.completed += count;
  progress.lastMs = machineMs();
}

function exitWith(error: unknown): never {
  console.error(error);
  process.exit(1);
}

async function bullMq(store: JobStore): Promise<Library> {
  const { Queue, Worker } = await import('bullmq');
  const connect = await useStore(store);
  const queue = new Queue(NAME, { connection: await connect() }).on('error', exitWith);
  await queue.waitUntilReady();
  const jobOf = (id: number | undefined) => ({
    name: NAME,
    data: DATA,
    opts: { removeOnComplete: true, ...(id !== undefined && { group: { id } }) },
  });
  return {
    add: (groups) => queue.addBulk(groups.map(jobOf)),
    work: async () =>
      new Worker(NAME, async () => {}, { connection: await connect(), concurrency: CONCURRENCY })
        .on('completed', () => countCompleted())
        .on('failed', (_job, error) => exitWith(error))
        .on('error', exitWith)
        .waitUntilReady(),
  };
}

/** Fetches and completes a batch per statement, without the polling delay of pg-boss's own `work`. */
async function pgBoss(url: string): Promise<Library> {
  const { default: PgBoss } = await import('pg-boss');
  const boss = new PgBoss({ connectionString: url, max: MAX_CONNECTIONS, supervise: false, schedule: false });
  await boss.on('error', exitWith).start();
  await boss.createQueue(NAME);
  const fetchAll = async (): Promise<void> => {
    for (;;) {
      const ids = (await boss.fetch(NAME, { batchSize: CONCURRENCY })).map(({ id }) => id);
      if (ids.length === 0) await setTimeout(BOSS_IDLE_MS);
      else await boss.complete(NAME, ids).then(() => countCompleted(ids.length));
    }
  };
  return {
    add: (groups) => boss.insert(groups.map(() => ({ name: NAME, data: DATA }))),
    work: async () => void fetchAll().catch(exitWith),
  };
}

/** With its optional batching of fetches and completions. */
async function graphileWorker(url: string): Promise<Library> {
  const { Logger, makeWorkerUtils, run } = await import('graphile-worker');
  const options = { connectionString: url, maxPoolSize: MAX_CONNECTIONS, logger: new Logger(() => () => {}) };
  const utils = await makeWorkerUtils(options);
  await utils.migrate();
  const preset = { worker: { localQueue: { size: CONCURRENCY }, completeJobBatchDelay: 0 } };
  return {
    add: (groups) => utils.addJobs(groups.map(() => ({ identifier: NAME, payload: DATA }))),
    async work() {
      const runner = await run({ ...options, preset, concurrency: CONCURRENCY, taskList: { [NAME]: () => {} } });
      runner.events.on('job:complete', () => countCompleted());
    },
  };
}

function open(system: JobSystem): Promise<Library> {
  switch (system.kind) {
    case 'pg-boss':
      return pgBoss(system.url);
    case 'graphile-worker':
      return graphileWorker(system.url);
    default:
      return bullMq(system);
  }
}

const library = await open(programInput<JobSystem>());

serveCalls<MemberCalls>({
  async fill(count, groups) {
    for (let added = 0; added < count; added += BULK_SIZE) {
      const length = Math.min(count - added, BULK_SIZE);
      await library.add(Array.from({ length }, (_, index) => (groups ? (added + index) % groups : undefined)));
    }
  },
  work: async () => void (await library.work()),
  progress: () => progress,
});

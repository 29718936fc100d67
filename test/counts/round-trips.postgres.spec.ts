import { afterAll, afterEach, beforeAll, beforeEach, describe, expect, it } from '@jest/globals';
import { brokerProcesses } from '../support/broker-process.js';
import { PostgresServer } from '../support/postgres-server.js';
import { temporaryDirectories } from '../support/temporary-directory.js';
import { costsOf, operationsAt, preload, programs, publishesTo } from './support/programs.js';
import { RoundTripProxy } from './support/round-trip.proxy.js';

/** A bulk, a batch and a set of concurrent calls each have 64 jobs or messages. */
const JOBS = { add: 1, concurrentAdds: 1, bulk: 1, take: 1, complete: 1, process: 1 };
const MESSAGES = { publish: 1, concurrentPublishes: 1, batch: 1 };
/** Long enough for no-timers.preload.mjs to stop the polls. */
const POLL_INTERVAL_MS = 10_000;

const brokers = brokerProcesses();
const start = programs();
const newDirectory = temporaryDirectories();
const nodeArguments = preload('no-timers');
let server: PostgresServer;
let proxy: RoundTripProxy;
let cwd: string;

beforeAll(async () => void (server = await PostgresServer.start()));
beforeEach(async () => {
  proxy = await RoundTripProxy.before(await server.createDatabase());
  cwd = await newDirectory();
});
afterEach(() => proxy.stop());
afterAll(() => server.stop());

const roundTrips = (): number => proxy.roundTrips;

describe('round trips to PostgreSQL', () => {
  it('per job of BullMQ', async () => {
    const queues = { postgres: { url: proxy.url, pollIntervalMs: POLL_INTERVAL_MS } };
    const url = await start('operations', { queues }, { cwd, nodeArguments });
    expect(await costsOf(operationsAt(url, Object.keys(JOBS)), roundTrips)).toEqual(JOBS);
  });

  it('per publish and per job through the standalone broker', async () => {
    const env = {
      MMMQ_BROKER_ENGINE: 'postgres',
      MMMQ_BROKER_POSTGRES_URL: proxy.url,
      MMMQ_BROKER_POSTGRES_POLL_INTERVAL_MS: String(POLL_INTERVAL_MS),
    };
    const broker = await brokers.start({ cwd, env, nodeArguments });
    expect(await costsOf(publishesTo(broker.url), roundTrips)).toEqual(MESSAGES);
    const url = await start('operations', { queues: { url: broker.url } }, { cwd, nodeArguments });
    expect(await costsOf(operationsAt(url, Object.keys(JOBS)), roundTrips)).toEqual(JOBS);
  });

  it('per publish of LocalModule', async () => {
    const local = { engine: 'postgres', postgres: { url: proxy.url, pollIntervalMs: POLL_INTERVAL_MS } };
    const url = await start('operations', { local }, { cwd, nodeArguments });
    expect(await costsOf(operationsAt(url, Object.keys(MESSAGES)), roundTrips)).toEqual(MESSAGES);
  });
});

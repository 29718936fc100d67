import { execFileSync } from 'node:child_process';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { build, ROOT } from '../../scripts/steps.mjs';
import { LANES } from './lanes.mjs';

/** Downloads Kafka and shortens its startup, unless an earlier run has done so. */
export async function installKafka() {
  build('kafka');
  const { prepareClassArchive } = await import('../kafka-cluster/dist/class-archive.js');
  await prepareClassArchive();
}

/**
 * Each function prepares one need of a lane, and throws an error that says what to install if it is missing. It may
 * return variables for the specs, and a function that cleans up.
 */
const NEEDS = {
  /** Each spec creates its own databases in it. */
  async postgres() {
    build('postgres');
    if (process.env.DATABASE_URL !== undefined) return {};
    const { LocalPostgres } = await import('../postgres/dist/postgres/local-postgres.js');
    // A spec that crashes PostgreSQL starts its own server, so this one needs no durability.
    const server = await LocalPostgres.start({ settings: { max_connections: 400, fsync: 'off' } });
    return { env: { DATABASE_URL: server.url }, stop: () => server.stop() };
  },

  /** Specs start their own. */
  async pgbouncer() {
    build('postgres');
    const { findPgBouncer } = await import('../postgres/dist/postgres/local-pgbouncer.js');
    await findPgBouncer();
    return {};
  },

  /** The package as a release packs it. */
  async tarball() {
    build('package');
    const dir = mkdtempSync(join(tmpdir(), 'mmmq-test-'));
    const words = ['pack', '--json', '--ignore-scripts', '--pack-destination', dir];
    const [{ filename }] = JSON.parse(execFileSync('npm', words, { cwd: ROOT, maxBuffer: 64 << 20 }));
    return { env: { MMMQ_TEST_TARBALL: join(dir, filename) }, stop: () => rmSync(dir, { recursive: true }) };
  },

  async chromium() {
    const { findChromium } = await import('../console/find-chromium.mjs');
    findChromium();
    return {};
  },

  /** For the specs that inject no faults, which use a namespace each. The other specs start their own. */
  async kafka() {
    await installKafka();
    const { KafkaCluster } = await import('../kafka-cluster/dist/kafka-cluster.js');
    const cluster = await KafkaCluster.start({ overrides: { 'group.min.session.timeout.ms': '1000' } });
    return { env: { MMMQ_TEST_KAFKA_SERVER: cluster.bootstrapServers[0] }, stop: () => cluster.close() };
  },
};

const prepared = new Map();

/**
 * Builds what a lane needs and starts its servers. Each need is prepared once per run, so that lanes share a server.
 * @returns Node's flags and the variables for the lane's specs
 */
export async function prepareLane(name) {
  const { needs = [], builds = [], nodeFlags = [] } = LANES[name];
  // The project of PostgreSQL counts the package as an input, so the builds come first.
  for (const step of builds) build(step);
  const runtime = { nodeFlags, env: {} };
  for (const need of needs) {
    if (!prepared.has(need)) prepared.set(need, await NEEDS[need]());
    Object.assign(runtime.env, prepared.get(need).env);
  }
  return runtime;
}

export async function stopServers() {
  for (const { stop } of prepared.values()) await stop?.();
}

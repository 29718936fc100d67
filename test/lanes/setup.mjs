import { execFileSync, spawnSync } from 'node:child_process';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { build, ROOT } from '../../scripts/steps.mjs';

/**
 * Each function prepares one need of a lane, and throws an error that says what to install if it is missing. It may
 * return variables for the specs and a function that cleans up.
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

  /** Runs the lane on a Node that has `node:sqlite`. */
  async sqlite() {
    const second = process.env.MMMQ_TEST_SECOND_NODE;
    const hasSqlite = (node) => spawnSync(node, ['-e', 'require("node:sqlite")']).status === 0;
    const node = [process.execPath, ...(second ? [second] : [])].find(hasSqlite);
    if (node === undefined)
      throw new Error('this lane needs Node 24: run it there, or set MMMQ_TEST_SECOND_NODE to it');
    return { env: { MMMQ_TEST_LANE_NODE: node } };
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

  /** For the specs of the Kafka engine, which use a namespace each. The other specs start their own. */
  async kafka() {
    build('kafka');
    const { prepareClassArchive } = await import('../kafka-cluster/dist/class-archive.js');
    await prepareClassArchive();
    const { KafkaCluster } = await import('../kafka-cluster/dist/kafka-cluster.js');
    const cluster = await KafkaCluster.start({ overrides: { 'group.min.session.timeout.ms': '1000' } });
    return { env: { MMMQ_TEST_KAFKA_SERVER: cluster.bootstrapServers[0] }, stop: () => cluster.close() };
  },
};

const prepared = new Map();

/**
 * Prepares a need once per run, so that all lanes share one server.
 * @returns the variables for the specs
 */
export async function prepare(need) {
  if (!prepared.has(need)) prepared.set(need, await NEEDS[need]());
  return prepared.get(need).env;
}

export async function stopServers() {
  for (const { stop } of prepared.values()) await stop?.();
}

import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { PACKAGE_DIST } from '../../harness/package-dist.js';
import type { ServerProcess } from '../../harness/server-process.js';
import type { Workbench } from '../../harness/workbench.js';
import { poolOf } from '../clients/postgresql-pool.js';
import type { Endpoint } from '../generator/client.js';
import { TOPIC } from '../generator/numbered-message.js';
import { freePort } from './free-port.js';

const BROKER_MAIN = join(PACKAGE_DIST, 'main.js');

/** A dispatcher entry of the settings file, without its name, host and patterns. */
export type DispatcherSettings = Readonly<Record<string, unknown>>;

/** Starts the standalone broker (`node dist/main.js`) with default settings. */
export async function startBroker(bench: Workbench): Promise<ServerProcess> {
  return start(bench, []);
}

/** Starts a broker with one dispatcher, whose consumer is in the load generator. */
export async function startDispatchingBroker(bench: Workbench, settings: DispatcherSettings): Promise<Endpoint> {
  const consumerPort = await freePort();
  const broker = await start(bench, [dispatcherTo(consumerPort, settings)]);
  return { ...endpointOf(broker), consumerPort };
}

/**
 * Starts nodes of the PostgreSQL engine on an empty schema. Their CPU time includes that of the database.
 * @param dispatcher if omitted, nothing is delivered
 * @returns `stop` also drops the schema
 */
export async function startNodes(
  bench: Workbench,
  database: Endpoint,
  count: number,
  dispatcher?: DispatcherSettings,
): Promise<{ readonly endpoint: Endpoint; readonly stop: () => Promise<void> }> {
  const consumerPort = await freePort();
  const dispatchers = dispatcher === undefined ? [] : [dispatcherTo(consumerPort, dispatcher)];
  const broker = { engine: 'postgres', postgres: { url: `postgres://bench@127.0.0.1:${database.port}/postgres` } };
  const nodes = await Promise.all(Array.from({ length: count }, () => start(bench, dispatchers, broker)));
  const [first, ...others] = nodes.map(endpointOf) as [Endpoint, ...Endpoint[]];
  const otherPorts = others.map(({ port }) => port);
  const otherPids = [database, ...others].map(({ pid }) => pid);
  const stop = async (): Promise<void> => {
    await Promise.all(nodes.map((node) => node.stop()));
    const pool = await poolOf(database.port, 1);
    await pool.query('drop schema mmmq_broker cascade');
    await pool.query('checkpoint');
    await pool.end();
  };
  return { endpoint: { ...first, consumerPort, otherPorts, otherPids }, stop };
}

function dispatcherTo(consumerPort: number, settings: DispatcherSettings): DispatcherSettings {
  return { name: 'bench-0', host: `http://127.0.0.1:${consumerPort}`, patterns: [TOPIC], ...settings };
}

export function endpointOf({ url, pid }: ServerProcess): Endpoint {
  return { client: 'broker', port: Number(new URL(url).port), pid, isSynced: true };
}

async function start(
  bench: Workbench,
  dispatchers: readonly DispatcherSettings[],
  broker: object = {},
): Promise<ServerProcess> {
  const cwd = await bench.directory();
  const configFile = join(cwd, 'mmmq.yaml');
  // JSON is valid YAML.
  await writeFile(configFile, JSON.stringify({ mmmq: { broker, dispatchers } }));
  const env = { SERVER_PORT: '0', MMMQ_CONFIG_FILE: configFile, MMMQ_BROKER_STORAGE_ROOT_DIR: join(cwd, 'data') };
  return bench.serve(BROKER_MAIN, { cwd, env });
}

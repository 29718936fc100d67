import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { PACKAGE_DIST } from './package-dist.js';
import type { ServerProcess } from './server-process.js';
import type { Workbench } from './workbench.js';

const BROKER_MAIN = join(PACKAGE_DIST, 'main.js');

/** A dispatcher entry of the settings file. */
export interface DispatcherSettings {
  readonly name: string;
  readonly host: string;
  readonly patterns: readonly string[];
  /** If omitted, messages are delivered singly. */
  readonly batch?: { readonly 'max-messages': number } | undefined;
}

/**
 * Starts the standalone broker (`node dist/main.js`) on `dataDir`.
 * @param settings what differs from the defaults below `mmmq` in the settings file, apart from the dispatchers
 */
export async function startBroker(
  bench: Workbench,
  dataDir: string,
  dispatchers: readonly DispatcherSettings[] = [],
  settings: object = {},
  moreEnv: Readonly<Record<string, string>> = {},
): Promise<ServerProcess> {
  const workDir = await bench.directory();
  const configFile = join(workDir, 'mmmq.yaml');
  // JSON is valid YAML.
  await writeFile(configFile, JSON.stringify({ mmmq: { ...settings, dispatchers } }));
  const env = { SERVER_PORT: '0', MMMQ_CONFIG_FILE: configFile, MMMQ_BROKER_STORAGE_ROOT_DIR: dataDir };
  return bench.serve(BROKER_MAIN, { cwd: workDir, env: { ...env, ...moreEnv } });
}

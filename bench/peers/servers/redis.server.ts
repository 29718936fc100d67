import type { Workbench } from '../../harness/workbench.js';
import { freePort } from './free-port.js';
import { installed, versionOf } from './installed.js';
import { PeerProcess } from './peer-process.js';
import type { Mode, Started, Subject } from './subject.js';

const SETTINGS: Readonly<Record<Mode, { readonly args: readonly string[]; readonly text: string }>> = {
  synced: {
    args: ['--appendonly', 'yes', '--appendfsync', 'always', '--save', ''],
    text: 'appendonly yes, appendfsync always, no snapshots',
  },
  defaults: { args: [], text: 'snapshots only: a crash loses everything since the last one' },
};

/** Starts two servers, shared by the Redis Streams and BullMQ subjects. */
export async function startRedis(bench: Workbench): Promise<Started> {
  const version = await versionOf(await redisCommand(), ['--version']);
  const subjects: Subject[] = [];
  for (const mode of ['synced', 'defaults'] as const) {
    const port = await freePort();
    const { pid } = await startRedisIn(bench, await bench.directory(), port, mode);
    const common = { mode, version: `Redis ${version}`, settings: SETTINGS[mode].text };
    const endpoint = { port, pid, isSynced: mode === 'synced' };
    subjects.push(
      { ...common, peer: 'Redis Streams', endpoint: { ...endpoint, client: 'redis-streams' } },
      { ...common, peer: 'BullMQ', endpoint: { ...endpoint, client: 'bullmq' } },
    );
  }
  return { subjects, missing: [] };
}

/** Starts one server, and waits until it has loaded the data in its directory. */
export async function startRedisIn(bench: Workbench, cwd: string, port: number, mode: Mode): Promise<PeerProcess> {
  return PeerProcess.start(bench, {
    command: await redisCommand(),
    args: ['--port', String(port), '--bind', '127.0.0.1', '--dir', cwd, ...SETTINGS[mode].args],
    cwd,
    ready: /Ready to accept connections/,
  });
}

function redisCommand(): Promise<string> {
  return installed('redis-server', 'redis-server 6.2 or newer (Debian: redis-server)');
}

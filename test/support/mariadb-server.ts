import { execFile, spawn } from 'node:child_process';
import { once } from 'node:events';
import { userInfo } from 'node:os';
import { delimiter, join } from 'node:path';
import { promisify } from 'node:util';
import { freePort } from './free-port.js';
import { until } from './until.js';

/** Debian installs the server outside a user's `PATH`. */
const env = { ...process.env, PATH: `${process.env['PATH']}${delimiter}/usr/sbin` };

/** Starts MariaDB in an empty directory. Without accounts, it needs no system tables, so it starts quickly. */
export async function startMariaDb(directory: string): Promise<{ url: string; close(): Promise<void> }> {
  await promisify(execFile)('mariadbd', ['--version'], { env }).catch((cause: unknown) => {
    throw new Error('this test needs mariadbd: install the Debian package mariadb-server-core', { cause });
  });
  const port = await freePort();
  const flags = [
    '--no-defaults',
    `--datadir=${directory}`,
    `--tmpdir=${directory}`,
    `--socket=${join(directory, 'socket')}`,
    `--user=${userInfo().username}`,
    '--bind-address=127.0.0.1',
    `--port=${port}`,
    '--skip-grant-tables',
    '--innodb-log-file-size=4M',
  ];
  const server = spawn('mariadbd', flags, { env, stdio: ['ignore', 'ignore', 'pipe'] });
  const exited = once(server, 'exit');
  const close = async () => {
    server.kill('SIGKILL');
    await exited;
  };
  let log = '';
  server.stderr.on('data', (text) => (log += text));
  const isReady = () => log.includes('ready for connections');
  await until(() => isReady() || server.exitCode !== null).catch(close);
  if (!isReady()) throw new Error(`mariadbd did not start: ${log}`);
  return { url: `mysql://root@127.0.0.1:${port}/information_schema`, close };
}

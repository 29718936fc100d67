import { execFile, type ChildProcess } from 'node:child_process';
import { mkdtemp, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { delimiter, join } from 'node:path';
import { promisify } from 'node:util';
import { Client } from 'pg';
import { findPort } from '../kafka-cluster/node-ports.js';
import { Watchdog } from '../kafka-cluster/watchdog.js';
import { serverOwner } from './local-postgres.js';

const run = promisify(execFile);

/** Debian installs it outside an ordinary user's PATH. */
const DEBIAN_DIRECTORY = '/usr/sbin';

export type PoolMode = 'session' | 'transaction';

/** A temporary PgBouncer on 127.0.0.1 for one database. It is removed on `stop` or when this process exits. */
export class LocalPgBouncer {
  private constructor(
    /** Leads to the database through the pooler. */
    readonly url: string,
    private readonly watchdog: Watchdog,
  ) {}

  /** @param poolSize the number of server connections that the clients share */
  static async start(databaseUrl: string, mode: PoolMode, poolSize: number): Promise<LocalPgBouncer> {
    const program = await findPgBouncer();
    const directory = await mkdtemp(join(tmpdir(), 'mmmq-pgbouncer-'));
    const watchdog = Watchdog.start(directory);
    try {
      const url = new URL(databaseUrl);
      const port = await findPort();
      const settings = [
        '[databases]',
        `* = host=${url.hostname} port=${url.port || 5432}`,
        '[pgbouncer]',
        'listen_addr = 127.0.0.1',
        `listen_port = ${port}`,
        'unix_socket_dir =',
        'auth_type = scram-sha-256',
        'auth_file = users.txt',
        `admin_users = ${decodeURIComponent(url.username)}`,
        `pool_mode = ${mode}`,
        `default_pool_size = ${poolSize}`,
        // Consecutive transactions of a client get different server connections.
        'server_round_robin = 1',
        // By default it waits 15 seconds after a server has refused it, as during a restart.
        'server_login_retry = 1',
      ];
      await writeFile(join(directory, 'pgbouncer.ini'), `${settings.join('\n')}\n`);
      await writeFile(join(directory, 'users.txt'), decodeURIComponent(`"${url.username}" "${url.password}"\n`));
      const owner = await serverOwner();
      if (owner.uid !== undefined) await run('chown', ['-R', String(owner.uid), directory]);
      await ready(watchdog.spawn(program, ['pgbouncer.ini'], { cwd: directory, output: 'pipe', ...owner }));
      url.host = `127.0.0.1:${port}`;
      return new LocalPgBouncer(url.href, watchdog);
    } catch (error) {
      await watchdog.close();
      throw error;
    }
  }

  /** Also applies to the connections that are open. */
  async setMode(mode: PoolMode): Promise<void> {
    const admin = new Client({ connectionString: new URL('/pgbouncer', this.url).href });
    await admin.connect();
    try {
      await admin.query(`SET pool_mode = '${mode}'`);
    } finally {
      await admin.end();
    }
  }

  stop(): Promise<void> {
    return this.watchdog.close();
  }
}

/** @throws an error that says what to install */
export async function findPgBouncer(): Promise<string> {
  for (const directory of [...(process.env['PATH'] ?? '').split(delimiter), DEBIAN_DIRECTORY]) {
    const program = join(directory, 'pgbouncer');
    if ((await run(program, ['--version']).catch(() => undefined)) !== undefined) return program;
  }
  throw new Error(
    `found no PgBouncer in PATH or ${DEBIAN_DIRECTORY}; install it, for example with "apt-get install pgbouncer"`,
  );
}

function ready(pooler: ChildProcess): Promise<void> {
  let printed = '';
  return new Promise((resolve, reject) => {
    pooler.once('exit', () => reject(new Error(`PgBouncer did not start: ${printed}`)));
    pooler.stdout?.resume();
    pooler.stderr?.setEncoding('utf8').on('data', (text: string) => {
      if (!printed.includes('process up')) printed += text;
      if (printed.includes('process up')) resolve();
    });
  });
}

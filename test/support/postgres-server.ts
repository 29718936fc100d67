import { randomUUID } from 'node:crypto';
import { Client } from 'pg';
import { LocalPostgres } from '../postgres/local-postgres.js';
import { until } from './until.js';

/** A role's name and connection URL. */
export interface Role {
  readonly name: string;
  /** Connects to the database that the role was created for. */
  readonly url: string;
}

/**
 * A real PostgreSQL server: the one at DATABASE_URL if set, otherwise a temporary one that `stop` shuts down. `stop`
 * waits until all connections to the databases created here are closed, which detects leaks. The server at DATABASE_URL
 * is restored to its previous state.
 */
export class PostgresServer {
  private readonly databases: string[] = [];
  private readonly roles: string[] = [];

  private constructor(
    /** Superuser URL for the `postgres` database, or for the one in DATABASE_URL. */
    readonly url: string,
    private readonly own: LocalPostgres | undefined,
  ) {}

  static async start(): Promise<PostgresServer> {
    const given = process.env['DATABASE_URL'];
    return given === undefined ? PostgresServer.startOwn() : new PostgresServer(given, undefined);
  }

  /** Always starts a temporary server, for operations such as {@link crash} that must not affect a shared one. */
  static async startOwn(settings: Readonly<Record<string, string | number>> = {}): Promise<PostgresServer> {
    const server = await LocalPostgres.start({ settings: { max_connections: 200, ...settings } });
    return new PostgresServer(server.url, server);
  }

  /** Creates an empty database and returns its URL. */
  async createDatabase(): Promise<string> {
    const name = `mmmq_${randomUUID().replaceAll('-', '')}`;
    await this.run(`CREATE DATABASE ${name}`);
    this.databases.push(name);
    const url = new URL(this.url);
    url.pathname = `/${name}`;
    return url.href;
  }

  /**
   * Creates a role with only the LOGIN privilege.
   * @param databaseUrl the database that it connects to
   */
  async createRole(databaseUrl: string): Promise<Role> {
    const name = `mmmq_${randomUUID().replaceAll('-', '')}`;
    await this.run(`CREATE ROLE ${name} LOGIN PASSWORD '${name}'`);
    this.roles.push(name);
    const url = new URL(databaseUrl);
    [url.username, url.password] = [name, name];
    return { name, url: url.href };
  }

  /** Aborts the server and restarts it with WAL recovery. */
  async crash(): Promise<void> {
    await this.local.crash();
  }

  get local(): LocalPostgres {
    if (this.own === undefined) throw new Error('cannot stop an external server; use startOwn()');
    return this.own;
  }

  async stop(): Promise<void> {
    try {
      // A pool reports that it has ended before its sockets close. A client disconnected in that window throws an
      // unhandled error.
      await until(async () => (await this.connected()).length === 0);
    } catch {
      throw new Error(`connections were left open: ${(await this.connected()).join(', ')}`);
    } finally {
      if (this.own === undefined) await this.drop();
      else await this.own.stop();
    }
  }

  private async connected(): Promise<string[]> {
    const rows = await this.run<{ description: string }>(
      `SELECT concat_ws(' ', usename, nullif(application_name, ''), left(query, 60)) AS description
       FROM pg_stat_activity WHERE backend_type = 'client backend' AND datname = ANY ($1)`,
      [this.databases],
    );
    return rows.map(({ description }) => description);
  }

  private async drop(): Promise<void> {
    for (const name of this.databases) await this.run(`DROP DATABASE ${name} WITH (FORCE)`);
    for (const name of this.roles) await this.run(`DROP ROLE ${name}`);
  }

  private async run<Row extends object>(text: string, values: unknown[] = []): Promise<Row[]> {
    const client = new Client({ connectionString: this.url });
    await client.connect();
    try {
      return (await client.query<Row>(text, values)).rows;
    } finally {
      await client.end();
    }
  }
}

import { type DynamicModule, Inject, Logger, Module, type OnApplicationShutdown } from '@nestjs/common';
import { Pool } from 'pg';

/** When the database restarts, `pg` emits `error` events. Without listeners, they end the process. */
function openPool(connectionString: string): Pool {
  const pool = new Pool({ connectionString });
  pool.on('error', (error) => Logger.warn(`lost an idle database connection: ${error.message}`));
  // A connection in use also fails its next query, which reports the error.
  pool.on('connect', (client) => client.on('error', () => undefined));
  return pool;
}

/** Provides a connection pool, and closes it at shutdown. */
@Module({})
export class DatabaseModule implements OnApplicationShutdown {
  constructor(@Inject(Pool) private readonly pool: Pool) {}

  static of(databaseUrl: string): DynamicModule {
    const pool = { provide: Pool, useFactory: () => openPool(databaseUrl) };
    return { module: DatabaseModule, providers: [pool], exports: [Pool] };
  }

  async onApplicationShutdown(): Promise<void> {
    await this.pool.end();
  }
}

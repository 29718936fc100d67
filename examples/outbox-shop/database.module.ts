import { type DynamicModule, Inject, Module, type OnApplicationShutdown } from '@nestjs/common';
import { Pool } from 'pg';

/** Provides a connection pool, and closes it at shutdown. */
@Module({})
export class DatabaseModule implements OnApplicationShutdown {
  constructor(@Inject(Pool) private readonly pool: Pool) {}

  static of(databaseUrl: string): DynamicModule {
    const pool = { provide: Pool, useFactory: () => new Pool({ connectionString: databaseUrl }) };
    return { module: DatabaseModule, providers: [pool], exports: [Pool] };
  }

  async onApplicationShutdown(): Promise<void> {
    await this.pool.end();
  }
}

import type { DynamicModule } from '@nestjs/common';
import { drizzleModule } from './drizzle.library.js';
import { knexModule } from './knex.library.js';
import { kyselyModule } from './kysely.library.js';
import { mikroOrmModule } from './mikro-orm.library.js';
import { pgModule } from './pg.library.js';
import { prismaModule } from './prisma.library.js';
import { sequelizeModule } from './sequelize.library.js';
import { typeOrmModule } from './typeorm.library.js';

export { Library } from './library.js';

/** Every library with a transaction adapter, as a Nest module that exports a `Library`. */
export const LIBRARIES: Readonly<Record<string, (url: string) => DynamicModule>> = {
  pg: pgModule,
  TypeORM: typeOrmModule,
  Knex: knexModule,
  Drizzle: drizzleModule,
  MikroORM: mikroOrmModule,
  Prisma: prismaModule,
  Kysely: kyselyModule,
  Sequelize: sequelizeModule,
};

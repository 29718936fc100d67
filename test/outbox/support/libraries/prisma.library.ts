import { execFile } from 'node:child_process';
import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { createRequire } from 'node:module';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { Inject, Injectable, type DynamicModule } from '@nestjs/common';
import { PrismaPg } from '@prisma/adapter-pg';
import { prismaTransaction, type OutboxTransaction } from '../../../../src/common/postgres/index.js';
import { connectionModule, Library, shopModule, type ShopOrder } from './library.js';

const PRISMA = Symbol('prisma');
const NODE_MODULES = join(import.meta.dirname, '../../../../node_modules');
const PRISMA_SCHEMA = `
  generator client {
    provider = "prisma-client-js"
    output   = "OUTPUT"
  }
  datasource db {
    provider = "postgresql"
  }
  model ShopOrder {
    id   String @id
    item String
    @@map("shop_order")
  }
`;

interface PrismaClient {
  readonly shopOrder: { create(order: { data: ShopOrder }): Promise<unknown> };
  $executeRawUnsafe(text: string, ...values: unknown[]): Promise<unknown>;
  $transaction<T>(work: (transaction: PrismaClient) => Promise<T>): Promise<T>;
  $disconnect(): Promise<void>;
}

/** A Prisma client and the directory it was generated in. */
interface Generated {
  readonly client: PrismaClient;
  readonly directory: string;
}

/**
 * Generates the client from the installed packages. The generator needs no engine, so the environment stops it from
 * downloading one. The output goes under node_modules, where its imports resolve.
 */
export async function generate(url: string): Promise<Generated> {
  const directory = await mkdtemp(join(NODE_MODULES, '.mmmq-test-prisma-'));
  const [output, schema] = [join(directory, 'client'), join(directory, 'schema.prisma')];
  await writeFile(schema, PRISMA_SCHEMA.replace('OUTPUT', output));
  await promisify(execFile)(
    process.execPath,
    [join(NODE_MODULES, 'prisma/build/index.js'), 'generate', '--schema', schema],
    {
      env: {
        ...process.env,
        PRISMA_SCHEMA_ENGINE_BINARY: process.execPath,
        CHECKPOINT_DISABLE: '1',
        PRISMA_HIDE_UPDATE_MESSAGE: '1',
      },
    },
  );
  const { PrismaClient } = createRequire(import.meta.url)(output) as {
    PrismaClient: new (options: { adapter: PrismaPg }) => PrismaClient;
  };
  return { client: new PrismaClient({ adapter: new PrismaPg({ connectionString: url }) }), directory };
}

export async function close({ client, directory }: Generated): Promise<void> {
  await client.$disconnect();
  await rm(directory, { recursive: true });
}

@Injectable()
class PrismaShop extends Library {
  private readonly client: PrismaClient;

  constructor(@Inject(PRISMA) { client }: Generated) {
    super();
    this.client = client;
  }

  takeOrder(id: string, append: (transaction: OutboxTransaction) => Promise<unknown>): Promise<void> {
    return this.client.$transaction(async (tx) => {
      await tx.shopOrder.create({ data: { id, item: 'tea' } });
      await append(prismaTransaction(tx));
    });
  }

  outside(): OutboxTransaction {
    return prismaTransaction(this.client);
  }
}

export function prismaModule(url: string): DynamicModule {
  return shopModule(
    connectionModule(PRISMA, () => generate(url), close),
    PrismaShop,
  );
}

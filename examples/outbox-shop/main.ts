import { type DynamicModule, type INestApplication, Module } from '@nestjs/common';
import { NestFactory } from '@nestjs/core';
import { BrokerModule, DispatcherModule } from 'mmmq';
import { migrateInbox } from 'mmmq/inbox';
import { migrateOutbox } from 'mmmq/outbox';
import { Client } from 'pg';
import { MailerModule } from './mailer.module.js';
import { ShopModule } from './shop.module.js';

/*
 * Runs three applications in one process: a shop with an outbox, the broker that it publishes to, and a mailer
 * with an inbox. DATABASE_URL selects the PostgreSQL database.
 */

@Module({})
class BrokerAppModule {
  static of(rootDir: string, mailerUrl: string): DynamicModule {
    return {
      module: BrokerAppModule,
      imports: [
        BrokerModule.forRoot({ storage: { rootDir } }),
        DispatcherModule.forRoot([{ name: 'mailer', host: mailerUrl, patterns: ['orders'] }]),
      ],
    };
  }
}

async function listen(module: DynamicModule): Promise<[INestApplication, string]> {
  const app = await NestFactory.create(module, { logger: ['error', 'warn'], abortOnError: false });
  await app.listen(0, '127.0.0.1');
  return [app, await app.getUrl()];
}

const databaseUrl = process.env['DATABASE_URL'];
if (databaseUrl === undefined) throw new Error('set DATABASE_URL to postgresql://user:password@host:5432/database');

// The database may have been started together with this program.
await migrateOutbox(databaseUrl, 'mmmq_outbox', { waitMs: 10_000, onWait: console.warn });
await migrateInbox(databaseUrl);
const client = new Client({ connectionString: databaseUrl });
client.on('error', () => undefined); // a query reports it
await client.connect();
await client.query(
  'CREATE TABLE IF NOT EXISTS shop_order (id text PRIMARY KEY, version integer NOT NULL, item text NOT NULL)',
);
await client.query('CREATE TABLE IF NOT EXISTS shop_mail (order_id text NOT NULL, item text NOT NULL)');
await client.end();

const [mailer, mailerUrl] = await listen(MailerModule.of(databaseUrl));
const [broker, brokerUrl] = await listen(BrokerAppModule.of('outbox-shop-data', mailerUrl));
const [shop, shopUrl] = await listen(ShopModule.of(databaseUrl, brokerUrl));
console.log(`order    curl -H 'content-type: application/json' -d '{"item":"tea"}' ${shopUrl}/orders`);

let isStopping = false;
for (const signal of ['SIGINT', 'SIGTERM'])
  process.on(signal, () => {
    if (isStopping) return;
    isStopping = true;
    // Close the shop first, so that its publishes in flight still reach the broker.
    void (async () => {
      for (const app of [shop, broker, mailer]) await app.close();
    })();
  });

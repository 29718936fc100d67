import { type DynamicModule, Injectable, Module } from '@nestjs/common';
import { ConsumerModule, type EventOf, MessageListener } from 'mmmq/consumer';
import { type InboxContext, InboxModule, pgTransactions } from 'mmmq/inbox';
import { Pool, type PoolClient } from 'pg';
import { DatabaseModule } from './database.module.js';
import { orderPlaced } from './order-placed.contract.js';

/** Stores one mail per order. An event may be redelivered, but the inbox commits its mail only once. */
@Injectable()
class Mailer {
  @MessageListener(orderPlaced, { inbox: 'mailer.confirmation' })
  async onOrder({ payload }: EventOf<typeof orderPlaced>, { transaction }: InboxContext<PoolClient>): Promise<void> {
    await transaction.query('INSERT INTO shop_mail (order_id, item) VALUES ($1, $2)', [payload.orderId, payload.item]);
    console.log(`mailed   order ${payload.orderId}: ${payload.item}`);
  }
}

@Module({})
export class MailerModule {
  static of(databaseUrl: string): DynamicModule {
    return {
      module: MailerModule,
      imports: [
        ConsumerModule.forRoot(),
        InboxModule.forRootAsync({
          imports: [DatabaseModule.of(databaseUrl)],
          inject: [Pool],
          useFactory: (pool: Pool) => ({ transactions: pgTransactions(pool) }),
        }),
      ],
      providers: [Mailer],
    };
  }
}

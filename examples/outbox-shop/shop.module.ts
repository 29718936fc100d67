import { randomUUID } from 'node:crypto';
import { BadRequestException, Body, Controller, type DynamicModule, Inject, Module, Post } from '@nestjs/common';
import { ContractsModule } from 'mmmq/contracts';
import { Outbox, OutboxModule, pgTransaction } from 'mmmq/outbox';
import { Pool } from 'pg';
import { DatabaseModule } from './database.module.js';
import { orderPlaced } from './order-placed.contract.js';

/** Accepts orders. An order and its event are committed atomically. */
@Controller('orders')
class OrdersController {
  constructor(
    @Inject(Pool) private readonly pool: Pool,
    @Inject(Outbox) private readonly outbox: Outbox,
  ) {}

  @Post()
  async place(
    @Body() { item, isDeclined = false }: { readonly item: string; readonly isDeclined?: boolean },
  ): Promise<{ readonly orderId: string }> {
    const orderId = randomUUID();
    const client = await this.pool.connect();
    try {
      await client.query('BEGIN');
      await client.query('INSERT INTO shop_order (id, version, item) VALUES ($1, 1, $2)', [orderId, item]);
      await this.outbox.append(pgTransaction(client), {
        contract: orderPlaced,
        aggregate: { type: 'order', id: orderId, sequence: 1 },
        correlationId: orderId,
        payload: { orderId, item },
      });
      // A failure after the append rolls back the event too.
      if (isDeclined) throw new BadRequestException('the card was declined');
      await client.query('COMMIT');
      return { orderId };
    } catch (error) {
      // On a lost connection this fails too, and the server has rolled back.
      await client.query('ROLLBACK').catch(() => undefined);
      throw error;
    } finally {
      client.release();
    }
  }
}

@Module({})
export class ShopModule {
  static of(databaseUrl: string, brokerUrl: string): DynamicModule {
    return {
      module: ShopModule,
      imports: [
        DatabaseModule.of(databaseUrl),
        ContractsModule.forRoot({
          bindings: [{ logicalDestination: 'orders', topic: 'orders', maximumEnvelopeBytes: 65_536 }],
        }),
        ContractsModule.forFeature([orderPlaced]),
        OutboxModule.forRoot({
          activation: 'ACTIVE',
          database: { connectionString: databaseUrl },
          publisher: { broker: brokerUrl },
          // This example has no users or operator API. Resolve stuck events with `mmmq outbox dispose`.
          operator: false,
        }),
      ],
      controllers: [OrdersController],
    };
  }
}

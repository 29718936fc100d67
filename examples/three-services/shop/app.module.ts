import { Module } from '@nestjs/common';
import { ProducerModule } from 'mmmq/producer';
import { OrdersController } from './orders.controller.js';
import { shopSettings } from './shop.settings.js';

@Module({
  imports: [
    ProducerModule.forRoot({
      broker: shopSettings.brokerUrl,
      spool: { dir: shopSettings.spoolDir },
      // When the broker is back, it gets the first spooled order within a second.
      backoff: { maxMs: 1000 },
    }),
  ],
  controllers: [OrdersController],
})
export class AppModule {}

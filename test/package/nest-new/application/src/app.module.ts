import { mkdtempSync } from 'node:fs';
import { Module } from '@nestjs/common';
import { BrokerModule, DispatcherModule, HealthModule } from 'mmmq';
import { ConsumerModule } from 'mmmq/consumer';
import { ProducerModule } from 'mmmq/producer';
import { OrdersModule } from './orders';

export const PORT = Number(process.env['PORT']);
const origin = `http://127.0.0.1:${PORT}`;

@Module({
  imports: [
    OrdersModule,
    BrokerModule.forRootAsync({ useFactory: () => ({ storage: { rootDir: mkdtempSync('data-') } }) }),
    DispatcherModule.forRoot([
      { name: 'mailer', host: `${origin}/consumer`, patterns: ['order.*', 'slow'], maxResends: 0 },
    ]),
    ConsumerModule.forRoot({ path: '/consumer/messages' }),
    ProducerModule.forRoot({ broker: origin, global: true }),
    HealthModule,
  ],
})
export class AppModule {}

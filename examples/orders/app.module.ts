import { ClsPluginTransactional, TransactionHost } from '@nestjs-cls/transactional';
import { TransactionalAdapterTypeOrm } from '@nestjs-cls/transactional-adapter-typeorm';
import { BullModule } from '@nestjs/bullmq';
import { Module } from '@nestjs/common';
import { TypeOrmModule } from '@nestjs/typeorm';
import { MmmqModule, trackTransactions, typeOrmTransaction } from 'mmmq';
import { ClsModule } from 'nestjs-cls';
import { DataSource } from 'typeorm';
import { INVOICES, InvoicesProcessor } from './invoices.processor.js';
import { Order } from './order.entity.js';
import { OrderListeners } from './order.listeners.js';
import { OrdersController } from './orders.controller.js';
import { OrdersService } from './orders.service.js';

const url = process.env['DATABASE_URL'];
if (url === undefined) throw new Error('set DATABASE_URL to a PostgreSQL database; "npm run postgres" starts one');

const adapter = trackTransactions(new TransactionalAdapterTypeOrm({ dataSourceToken: DataSource }));

/** Lets mmmq find the transaction that `@Transactional()` has opened. Outside one, calls store directly. */
function currentTransaction() {
  const txHost = TransactionHost.getInstance<TransactionalAdapterTypeOrm>();
  return txHost.isTransactionActive() ? typeOrmTransaction(txHost.tx) : undefined;
}

@Module({
  imports: [
    // A real application creates its tables with migrations.
    TypeOrmModule.forRoot({ type: 'postgres', url, entities: [Order], synchronize: true }),
    ClsModule.forRoot({ plugins: [new ClsPluginTransactional({ adapter })] }),
    MmmqModule.forRoot({
      store: url,
      defaults: '0.7',
      events: { retention: { policies: [{ patterns: ['**', 'dlq.**'], maxAgeMs: 7 * 86_400_000 }] } },
      jobs: { removeOnComplete: 1000, removeOnFail: 1000 },
      currentTransaction,
    }),
    BullModule.registerQueue({ name: INVOICES }),
  ],
  controllers: [OrdersController],
  providers: [OrdersService, OrderListeners, InvoicesProcessor],
})
export class AppModule {}

import { ClsPluginTransactional, TransactionHost } from '@nestjs-cls/transactional';
import { TransactionalAdapterTypeOrm } from '@nestjs-cls/transactional-adapter-typeorm';
import { BullModule } from '@nestjs/bullmq';
import { Module } from '@nestjs/common';
import { TypeOrmModule } from '@nestjs/typeorm';
import { mmmqConnection, typeOrmTransaction } from 'mmmq/bullmq';
import { LocalModule } from 'mmmq/local';
import { ClsModule } from 'nestjs-cls';
import { DataSource } from 'typeorm';
import { INVOICES, InvoicesProcessor } from './invoices.processor.js';
import { Order } from './order.entity.js';
import { OrderListeners } from './order.listeners.js';
import { OrdersController } from './orders.controller.js';
import { OrdersService } from './orders.service.js';

const url = process.env['DATABASE_URL'];
if (url === undefined) throw new Error('set DATABASE_URL to a PostgreSQL database; "npm run postgres" starts one');

const adapter = new TransactionalAdapterTypeOrm({ dataSourceToken: DataSource });
/** Lets mmmq find the transaction that `@Transactional()` has opened. */
const currentTransaction = () => typeOrmTransaction(TransactionHost.getInstance<TransactionalAdapterTypeOrm>().tx);

@Module({
  imports: [
    // A real application creates its tables with migrations.
    TypeOrmModule.forRoot({ type: 'postgres', url, entities: [Order], synchronize: true }),
    ClsModule.forRoot({ plugins: [new ClsPluginTransactional({ adapter })] }),
    LocalModule.forRoot({ engine: 'postgres', postgres: { url }, currentTransaction }),
    BullModule.forRoot({
      connection: mmmqConnection({ postgres: { url }, currentTransaction, removeOnComplete: 1000, removeOnFail: 1000 }),
    }),
    BullModule.registerQueue({ name: INVOICES }),
  ],
  controllers: [OrdersController],
  providers: [OrdersService, OrderListeners, InvoicesProcessor],
})
export class AppModule {}

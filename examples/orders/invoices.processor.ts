import { Transactional, TransactionHost } from '@nestjs-cls/transactional';
import type { TransactionalAdapterTypeOrm } from '@nestjs-cls/transactional-adapter-typeorm';
import { Processor, WorkerHost } from '@nestjs/bullmq';
import type { Job } from 'bullmq';
import { completeInTransaction } from 'mmmq/bullmq';
import { Order } from './order.entity.js';

export const INVOICES = 'invoices';

export interface InvoiceRequest {
  readonly orderId: number;
}

@Processor(INVOICES)
export class InvoicesProcessor extends WorkerHost {
  constructor(private readonly txHost: TransactionHost<TransactionalAdapterTypeOrm>) {
    super();
  }

  /** The job completes with the commit, so its change happens once, even if the process is killed. */
  @Transactional()
  async process(job: Job<InvoiceRequest, string>): Promise<string> {
    const invoice = `invoice-${job.data.orderId}.pdf`;
    await this.txHost.tx.update(Order, job.data.orderId, { invoice });
    await completeInTransaction(job, invoice);
    return invoice;
  }
}

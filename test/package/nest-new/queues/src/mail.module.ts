import {
  BullModule,
  InjectFlowProducer,
  InjectQueue,
  OnQueueEvent,
  OnWorkerEvent,
  Processor,
  QueueEventsHost,
  QueueEventsListener,
  WorkerHost,
} from '@nestjs/bullmq';
import { type DynamicModule, Injectable, Module } from '@nestjs/common';
import { FlowProducer, type Job, Queue } from 'bullmq';
import { mmmqConnection, type MmmqConnectionOptions } from 'mmmq/bullmq';

export interface Mail {
  readonly to: string;
  /** How many attempts fail. */
  readonly failures?: number;
}

@Injectable()
export class Mailer {
  constructor(
    @InjectQueue('mail') readonly queue: Queue<Mail, string>,
    @InjectFlowProducer('campaigns') readonly flows: FlowProducer,
  ) {}
}

@Processor('mail')
export class MailProcessor extends WorkerHost {
  readonly failures: string[] = [];

  async process(job: Job<Mail, string>): Promise<string> {
    if (job.attemptsMade < (job.data.failures ?? 0)) throw new Error(`no answer from ${job.data.to}`);
    const children = Object.values(await job.getChildrenValues<string>());
    return [...children, `mailed ${job.data.to}`].join(', then ');
  }

  @OnWorkerEvent('failed')
  onFailed(_job: Job, error: Error): void {
    this.failures.push(error.message);
  }
}

@QueueEventsListener('mail', { lastEventId: '0' })
export class MailEvents extends QueueEventsHost {
  readonly completed: string[] = [];

  @OnQueueEvent('completed')
  onCompleted({ jobId }: { jobId: string }): void {
    this.completed.push(jobId);
  }
}

@Module({
  imports: [BullModule.registerQueue({ name: 'mail' }), BullModule.registerFlowProducer({ name: 'campaigns' })],
  providers: [Mailer, MailProcessor, MailEvents],
})
export class MailModule {
  static on(options: MmmqConnectionOptions): DynamicModule {
    const root = BullModule.forRootAsync({ useFactory: async () => ({ connection: mmmqConnection(options) }) });
    return { module: MailModule, imports: [root] };
  }
}

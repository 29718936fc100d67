import { setTimeout } from 'node:timers/promises';
import { OnWorkerEvent, Processor, WorkerHost } from '@nestjs/bullmq';
import { type Job, UnrecoverableError } from 'bullmq';

const MAX_PAGES = 100;
const MS_PER_PAGE = 100;

export interface ReportRequest {
  readonly pages: number;
}

@Processor('reports', { concurrency: 4 })
export class ReportsProcessor extends WorkerHost {
  async process(job: Job<ReportRequest, string>): Promise<string> {
    const { pages } = job.data;
    if (pages > MAX_PAGES) throw new UnrecoverableError(`a report has at most ${MAX_PAGES} pages`);
    for (let page = 1; page <= pages; page += 1) {
      await setTimeout(MS_PER_PAGE);
      await job.updateProgress(Math.round((100 * page) / pages));
    }
    return `report-${job.id}.pdf`;
  }

  @OnWorkerEvent('completed')
  onCompleted(job: Job, file: string): void {
    console.log(`job ${job.id} wrote ${file}`);
  }

  @OnWorkerEvent('failed')
  onFailed(job: Job | undefined, error: Error): void {
    console.log(`job ${job?.id} failed: ${error.message}`);
  }
}

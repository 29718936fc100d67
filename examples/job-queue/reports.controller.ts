import { InjectQueue } from '@nestjs/bullmq';
import { Body, Controller, Get, NotFoundException, Param, ParseIntPipe, Post } from '@nestjs/common';
import { Queue } from 'bullmq';
import type { ReportRequest } from './reports.processor.js';

@Controller('reports')
export class ReportsController {
  constructor(@InjectQueue('reports') private readonly reports: Queue<ReportRequest, string>) {}

  @Post()
  async request(@Body('pages', ParseIntPipe) pages: number): Promise<object> {
    const { id } = await this.reports.add('render', { pages }); // resolves when the job is on disk
    return { id };
  }

  @Get(':id')
  async status(@Param('id') id: string): Promise<object> {
    const state = await this.reports.getJobState(id);
    const job = await this.reports.getJob(id);
    if (job === undefined) throw new NotFoundException(`there is no report ${id}`);
    return { state, progress: job.progress, file: job.returnvalue, reason: job.failedReason };
  }
}

import { setTimeout } from 'node:timers/promises';
import { ScheduleModule } from '@nestjs/schedule';
import type { MmmqOptions } from '../../../src/index.js';
import type { Case } from './comparison.js';

const EVERY_SECOND = '* * * * * *';
/** The method would be due within this time. */
const LONG_MS = 1500;

function staging(options: MmmqOptions): Case['application'] {
  return ({ Cron, see }) => {
    class Invoices {
      private hasSent = false;

      @Cron(EVERY_SECOND)
      send(): void {
        if (!this.hasSent) see('invoices');
        this.hasSent = true;
      }

      onApplicationBootstrap(): void {
        void setTimeout(LONG_MS, 'a time has passed').then(see);
      }
    }
    return { imports: [ScheduleModule.forRoot({ cronJobs: false })], providers: [Invoices], options };
  };
}

export const cases: Case[] = [
  { title: 'cronJobs: false keeps the method off', application: staging({}), sees: ['a time has passed'] },
  {
    title: 'with the defaults of 0.6.0, cronJobs: false gets a warning',
    application: staging({ defaults: undefined }),
    sees: ['a time has passed'],
    differs: { sees: ['a time has passed', 'invoices'], message: /Invoices.send runs although.*defaults: '0.7'/ },
  },
];

import { type DynamicModule, Module } from '@nestjs/common';
import { FailedStartModule, Unlogged } from '../../common/lifecycle/index.js';
import { SchedulesService } from './schedules.service.js';

/** Runs the cron schedules. Only `BrokerModule` imports this module. */
@Unlogged()
@Module({ imports: [FailedStartModule] })
export class SchedulesModule {
  /** @param imports the modules that export the settings, the engine and the topic queues */
  static register(imports: readonly DynamicModule[]): DynamicModule {
    return {
      module: SchedulesModule,
      imports: [...imports],
      providers: [SchedulesService],
      exports: [SchedulesService],
    };
  }
}

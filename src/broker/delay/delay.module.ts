import { type DynamicModule, Module } from '@nestjs/common';
import { FailedStartModule, Unlogged } from '../../common/lifecycle/index.js';
import { DelayService } from './delay.service.js';

/** Provides delayed messages. Only `BrokerModule` imports this module. */
@Unlogged()
@Module({ imports: [FailedStartModule] })
export class DelayModule {
  /** @param imports the modules that export the settings, the engine and the topic queues */
  static register(imports: readonly DynamicModule[]): DynamicModule {
    return { module: DelayModule, imports: [...imports], providers: [DelayService], exports: [DelayService] };
  }
}

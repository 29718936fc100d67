import { type DynamicModule, Module } from '@nestjs/common';
import { DiscoveryModule } from '@nestjs/core';
import { DISPATCHER_PROVIDERS } from '../../src/broker/dispatcher/index.js';

@Module({})
class DispatcherCoreModule {}

/** Runs dispatchers on these topic queues, without the rest of a broker. */
export function dispatcherCore(topicQueues: DynamicModule): DynamicModule {
  const providers = [...DISPATCHER_PROVIDERS];
  return { module: DispatcherCoreModule, imports: [DiscoveryModule, topicQueues], providers, exports: providers };
}

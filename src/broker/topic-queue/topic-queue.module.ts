import { type DynamicModule, Module } from '@nestjs/common';
import { EMITTER_MODULE } from './emitter.module.js';
import { TopicQueueService } from './topic-queue.service.js';

/** Provides the topic queues on top of a storage engine. */
@Module({})
export class TopicQueueModule {
  /**
   * @param storage the module that exports {@link ENGINE}
   * @param settings the module that exports {@link BROKER_SETTINGS}
   */
  static register(storage: DynamicModule, settings: DynamicModule): DynamicModule {
    return {
      module: TopicQueueModule,
      imports: [EMITTER_MODULE, storage, settings],
      providers: [TopicQueueService],
      exports: [TopicQueueService, storage],
    };
  }
}

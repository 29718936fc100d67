import { type DynamicModule, Inject, Module } from '@nestjs/common';
import { ModulesContainer } from '@nestjs/core';
import { FailedStartModule, Unlogged } from '../../common/lifecycle/index.js';
import { runStartupChecks } from '../../common/options/index.js';
import { EMITTER_MODULE } from './emitter.module.js';
import { TopicQueueService } from './topic-queue.service.js';

/** Provides the topic queues on top of a storage engine. */
@Unlogged()
@Module({ imports: [FailedStartModule] })
export class TopicQueueModule {
  constructor(
    @Inject(ModulesContainer) modules: ModulesContainer,
    @Inject(TopicQueueService) topicQueues: TopicQueueService,
  ) {
    topicQueues.beforeOpen = () => runStartupChecks(modules);
  }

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

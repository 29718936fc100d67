import { Inject, Module, type OnApplicationBootstrap, type OnModuleDestroy } from '@nestjs/common';
import { ModulesContainer } from '@nestjs/core';
import { TopicQueueService } from '../broker/topic-queue/index.js';
import { keptAlive } from '../common/async/index.js';
import { FailedStartModule, Unlogged } from '../common/lifecycle/index.js';
import { BROADCASTS, ConsumerEndpoint } from '../consumer/index.js';
import { ENGINE, type Engine } from '../core/index.js';
import type { Broadcasts } from '../in-process/index.js';
import { LocalConsumerClient } from './local.consumer-client.js';

/**
 * Opens the log before any other module is initialized, so that lifecycle hooks can publish. Starts the deliveries
 * after every other module has bootstrapped. Nest has no hook for either moment, but it calls startup hooks in
 * descending order of each module's distance from the root module.
 */
@Unlogged()
@Module({ imports: [FailedStartModule] })
export class LocalLifecycleModule implements OnApplicationBootstrap, OnModuleDestroy {
  private allowExit: (() => void) | undefined;

  constructor(
    @Inject(ModulesContainer) modules: ModulesContainer,
    @Inject(LocalConsumerClient) private readonly client: LocalConsumerClient,
    @Inject(BROADCASTS) private readonly broadcasts: Broadcasts,
    @Inject(ENGINE) private readonly engine: Engine,
    @Inject(ConsumerEndpoint) private readonly endpoint: ConsumerEndpoint,
  ) {
    for (const module of modules.values()) {
      if (module.providers.has(TopicQueueService)) module.distance = Number.POSITIVE_INFINITY;
      if (module.metatype === LocalLifecycleModule) module.distance = Number.NEGATIVE_INFINITY;
    }
  }

  onApplicationBootstrap(): void {
    this.client.start();
    this.broadcasts.start();
    const { engine, endpoint } = this;
    const sharesDirectory = engine.isExclusive === false && engine.isGuest !== true;
    // A worker that is alone has no socket to wait on, and would exit before its publishers start.
    if (sharesDirectory && endpoint.patternsByName().size + endpoint.broadcastListeners.length > 0)
      void keptAlive(new Promise<void>((resolve) => (this.allowExit = resolve)));
  }

  onModuleDestroy(): Promise<void> {
    this.allowExit?.();
    return this.client.close();
  }
}

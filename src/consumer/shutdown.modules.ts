import { Inject, Module, type OnModuleDestroy } from '@nestjs/common';
import { ModulesContainer } from '@nestjs/core';
import { FailedStartModule, Unlogged } from '../common/lifecycle/index.js';
import { ConsumerEndpoint } from './consumer.endpoint.js';

/** Injection token for a function that stops a receiver which is not a provider of `ConsumerEndpoint`. */
export const STOP_FIRST = Symbol('mmmq.consumer.stop-first');

/**
 * Stops the consumer before any other module is destroyed, so that no listener finds its dependencies closed. Nest has
 * no hook for the start of a shutdown. It destroys modules in the order of their distance from the root module, and
 * the direction depends on its version. One of these modules therefore sits at each end of that order.
 */
abstract class ShutdownModule implements OnModuleDestroy {
  constructor(
    private readonly modules: ModulesContainer,
    distance: number,
  ) {
    for (const module of modules.values()) if (module.metatype === new.target) module.distance = distance;
  }

  async onModuleDestroy(): Promise<void> {
    const endpoints = [...this.modules.values()]
      .map((module): unknown => module.providers.get(ConsumerEndpoint)?.instance)
      .filter((endpoint) => endpoint instanceof ConsumerEndpoint);
    const stops = [...this.modules.values()]
      .map((module): unknown => module.providers.get(STOP_FIRST)?.instance)
      .filter((stop) => typeof stop === 'function');
    await Promise.all([...endpoints.map((endpoint) => endpoint.onModuleDestroy()), ...stops.map((stop) => stop())]);
  }
}

@Unlogged()
@Module({ imports: [FailedStartModule] })
export class NearestShutdownModule extends ShutdownModule {
  constructor(@Inject(ModulesContainer) modules: ModulesContainer) {
    super(modules, Number.NEGATIVE_INFINITY);
  }
}

@Unlogged()
@Module({ imports: [FailedStartModule] })
export class FarthestShutdownModule extends ShutdownModule {
  constructor(@Inject(ModulesContainer) modules: ModulesContainer) {
    super(modules, Number.POSITIVE_INFINITY);
  }
}

import { Module, type DynamicModule, type FactoryProvider } from '@nestjs/common';
import { DiscoveryModule } from '@nestjs/core';
import { FailedStartModule, Unlogged } from '../../common/lifecycle/index.js';
import {
  BROKER_SETTINGS,
  OPERATIONS_SETTINGS,
  Secrets,
  type OperationsSettings,
  type WithSecrets,
} from '../settings/index.js';
import { AllowedHosts, DispatcherDirectory, DispatcherSupervisor, NodeReports } from './control/index.js';
import { DispatcherRegistry } from './dispatcher.registry.js';

const allowedHosts: FactoryProvider<AllowedHosts> = {
  provide: AllowedHosts,
  inject: [{ token: OPERATIONS_SETTINGS, optional: true }],
  useFactory: (settings?: OperationsSettings) => new AllowedHosts(settings?.admin.allowedHosts ?? []),
};

const secrets: FactoryProvider<Secrets> = {
  provide: Secrets,
  inject: [{ token: BROKER_SETTINGS, optional: true }],
  useFactory: (settings?: WithSecrets) => settings?.secrets ?? Secrets.NONE,
};

const directory: FactoryProvider<DispatcherDirectory> = {
  provide: DispatcherDirectory,
  inject: [DispatcherSupervisor],
  useFactory: (supervisor: DispatcherSupervisor) => supervisor.directory,
};

/** Runs the application's dispatchers. Only `BrokerModule` imports it. */
@Unlogged()
@Module({ imports: [FailedStartModule] })
export class DispatcherCoreModule {
  /** @param topicQueueModule exports `TopicQueueService`; must be the same object everywhere, as Nest uses identity */
  static register(topicQueueModule: DynamicModule): DynamicModule {
    return {
      module: DispatcherCoreModule,
      imports: [DiscoveryModule, topicQueueModule],
      providers: [DispatcherRegistry, DispatcherSupervisor, NodeReports, allowedHosts, secrets, directory],
      exports: [DispatcherRegistry, DispatcherSupervisor, NodeReports, AllowedHosts, DispatcherDirectory],
    };
  }
}

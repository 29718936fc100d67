import type { FactoryProvider, Provider } from '@nestjs/common';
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

/** They run the application's dispatchers, and need `DiscoveryModule` and the topic queues. */
export const DISPATCHER_PROVIDERS: readonly Provider[] = [
  DispatcherRegistry,
  DispatcherSupervisor,
  NodeReports,
  allowedHosts,
  secrets,
  directory,
];

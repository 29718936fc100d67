import type { LoggerService } from '@nestjs/common';
import { InstanceLoader } from '@nestjs/core/injector/instance-loader.js';
import { RoutesResolver } from '@nestjs/core/router/routes-resolver.js';

const UNLOGGED = Symbol('mmmq.unlogged');

/** The parts of Nest used here. They are the same in versions 10 to 12. If one is missing, its lines are logged. */
interface Logging {
  logger?: Pick<LoggerService, 'log'>;
}
type Members = ReadonlyMap<unknown, { readonly name: string; readonly metatype: unknown }>;
interface Loader extends Logging {
  createInstances?: (this: Loader, modules: Members) => Promise<void>;
}
interface Resolver extends Logging {
  readonly routerExplorer?: Logging;
  registerRouters?: (this: Resolver, controllers: Members, ...rest: unknown[]) => unknown;
}

let isInstalled = false;

/**
 * Keeps a module or controller of this package out of Nest's startup log, where its lines would bury the application's.
 * Nest has no option for that, so two of its startup steps are wrapped. The application's logger is not touched, and
 * `NEST_DEBUG` shows the lines again.
 */
export function Unlogged(): ClassDecorator {
  if (!isInstalled) {
    isInstalled = true;
    omitModules(InstanceLoader.prototype as unknown as Loader);
    omitRoutes(RoutesResolver.prototype as unknown as Resolver);
  }
  return (target) => Reflect.defineMetadata(UNLOGGED, true, target);
}

function isUnlogged({ metatype }: { readonly metatype: unknown }): boolean {
  return typeof metatype === 'function' && Reflect.hasMetadata(UNLOGGED, metatype) && !process.env['NEST_DEBUG'];
}

function omitModules(loader: Loader): void {
  const { createInstances } = loader;
  if (createInstances === undefined) return;
  loader.createInstances = function (modules) {
    // One line is dropped for each, so an application's module with the same name keeps its line.
    const lines = [...modules.values()].filter(isUnlogged).map(({ name }) => `${name} dependencies initialized`);
    const restore = omit(this, (line) => lines.includes(line) && lines.splice(lines.indexOf(line), 1).length > 0);
    return createInstances.call(this, modules).finally(restore);
  };
}

function omitRoutes(resolver: Resolver): void {
  const { registerRouters } = resolver;
  if (registerRouters === undefined) return;
  resolver.registerRouters = function (controllers, ...rest) {
    const areOurs = controllers.size > 0 && [...controllers.values()].every(isUnlogged);
    const restores = areOurs ? [this, this.routerExplorer ?? {}].map((owner) => omit(owner, () => true)) : [];
    try {
      return registerRouters.call(this, controllers, ...rest);
    } finally {
      for (const restore of restores) restore();
    }
  };
}

/** Warnings and errors still pass. @returns a function that ends the omission */
function omit(owner: Logging, isOmitted: (line: string) => boolean): () => void {
  const { logger } = owner;
  if (logger === undefined) return () => undefined;
  const log = (line: string, ...rest: unknown[]): void => void (isOmitted(line) || logger.log(line, ...rest));
  owner.logger = Object.create(logger, { log: { value: log } }) as typeof logger;
  return () => void (owner.logger = logger);
}

import type { ModulesContainer } from '@nestjs/core';
import { InstanceLoader } from '@nestjs/core/injector/instance-loader.js';

type Hook = (modules: ModulesContainer) => void | Promise<void>;

/** The parts of Nest used here. They are the same in versions 10 to 12. If one is missing, no hook runs. */
interface Loader {
  readonly container?: { getModules(): ModulesContainer };
  createInstances?: (this: Loader, modules: ModulesContainer, ...rest: unknown[]) => Promise<void>;
}

const HOOK = Symbol('mmmq.before-instances');
const hooksByProviderName = new Map<string, Hook>();
let isInstalled = false;

/**
 * Runs a function in each application that has the decorated module or provider, after Nest has scanned the modules
 * and before it creates any instance. An error fails startup. Nest has no such hook, and a provider's constructor would
 * race with Nest's own error about a missing dependency. An application without a decorated class starts as before.
 * @param providerName the name of a class that we have not loaded. An application that provides it runs the hook too.
 */
export function BeforeInstances(hook: Hook, providerName?: string): ClassDecorator {
  if (providerName !== undefined) hooksByProviderName.set(providerName, hook);
  if (!isInstalled) {
    isInstalled = true;
    runHooksIn(InstanceLoader.prototype as unknown as Loader);
  }
  return (target) => Reflect.defineMetadata(HOOK, hook, target);
}

function hookOf(provider: unknown): Hook | undefined {
  if (typeof provider !== 'function') return undefined;
  return (Reflect.getMetadata(HOOK, provider) as Hook | undefined) ?? hooksByProviderName.get(provider.name);
}

function runHooksIn(loader: Loader): void {
  const { createInstances } = loader;
  if (createInstances === undefined) return;
  loader.createInstances = async function (modules, ...rest) {
    const { container } = this;
    // A module is one of its own providers.
    const classes = [...modules.values()].flatMap(({ providers }) => Array.from(providers.values(), (p) => p.metatype));
    const hooks = classes.flatMap((each) => hookOf(each) ?? []);
    // `LazyModuleLoader` passes only the new modules.
    if (container !== undefined) for (const hook of new Set(hooks)) await hook(container.getModules());
    return createInstances.call(this, modules, ...rest);
  };
}

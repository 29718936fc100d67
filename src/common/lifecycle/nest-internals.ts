/* What mmmq uses of Nest beyond its public interface. It is the same in versions 10 to 12. */
import { type ModulesContainer, NestApplicationContext } from '@nestjs/core';
import { settingsError } from '../../core/index.js';

/** Every kind of application calls its hooks through these methods. Before Nest 12, a signal bypasses `close`. */
const HOOK_CALLERS = {
  onModuleInit: 'callInitHook',
  onApplicationBootstrap: 'callBootstrapHook',
  onModuleDestroy: 'callDestroyHook',
  beforeApplicationShutdown: 'callBeforeShutdownHook',
  onApplicationShutdown: 'callShutdownHook',
} as const;

export type Hook = keyof typeof HOOK_CALLERS;
export const HOOKS = Object.keys(HOOK_CALLERS) as readonly Hook[];

type HookCaller = (this: Application, ...parameters: unknown[]) => Promise<void>;
interface Application extends Record<(typeof HOOK_CALLERS)[Hook], HookCaller> {
  readonly container: { getModules(): ModulesContainer };
}

/**
 * Lets `around` run each kind of hook, in every application of this process.
 * @throws {MmmqError} if Nest lacks one of the methods
 */
export function wrapHookCallers(
  around: (modules: ModulesContainer, hook: Hook, callHooks: () => Promise<void>) => Promise<void>,
): void {
  const prototype = NestApplicationContext.prototype as unknown as Application;
  const missing = Object.values(HOOK_CALLERS).find((name) => typeof prototype[name] !== 'function');
  if (missing !== undefined)
    throw settingsError(
      `mmmq cannot start and stop with this version of @nestjs/core, which has no ${missing}; ` +
        'use Nest 10, 11 or 12, or update mmmq',
    );
  for (const hook of HOOKS) {
    const callHooks = prototype[HOOK_CALLERS[hook]];
    prototype[HOOK_CALLERS[hook]] = function (...parameters) {
      return around(this.container.getModules(), hook, () => callHooks.apply(this, parameters));
    };
  }
}

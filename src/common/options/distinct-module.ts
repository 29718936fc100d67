import { randomUUID } from 'node:crypto';
import type { DynamicModule } from '@nestjs/common';

const MODULE_ID = Symbol('mmmq.module-id');

/**
 * Keeps a dynamic module apart from others of its class. Nest 10 merges those whose metadata serializes to the same
 * text, and that text lacks the options in a factory's closure. Two producers would then publish to one broker.
 */
export function distinctModule(module: DynamicModule): DynamicModule {
  return { ...module, providers: [...(module.providers ?? []), { provide: MODULE_ID, useValue: randomUUID() }] };
}

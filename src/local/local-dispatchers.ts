import { Logger } from '@nestjs/common';
import { Dispatcher } from '../broker/dispatcher/index.js';
import { OptionRules } from '../common/options/index.js';
import { SafeLogger } from '../common/telemetry/index.js';
import { type ConsumerClient, LOCAL_TARGET, TopicPattern } from '../core/index.js';
import type { LocalSettings } from './local.options.js';

/** The dispatcher of the listeners without a name. Their checkpoints are stored under it, so it must not change. */
const UNNAMED = String(LOCAL_TARGET);

/**
 * Creates one dispatcher per listener name. It matches only its listeners' topics, so it never passes a message that a
 * later listener needs. Class and method names play no part, so a refactoring keeps the checkpoints.
 * @throws {MmmqError} if a delivery option is invalid, or belongs to no listener although this process has them all
 */
export function localDispatchers(
  patternsByName: ReadonlyMap<string | undefined, readonly string[]>,
  { listen, hasAllListeners, delivery, listenerDefaults, listeners }: LocalSettings,
  client: ConsumerClient,
): readonly Dispatcher[] {
  if (!listen) return [];
  const names = Array.from(patternsByName.keys(), (name) => name ?? UNNAMED);
  for (const name of listeners.keys()) {
    if (names.includes(name)) continue;
    const rule = `matches no @MessageListener name (found: ${names.join(', ') || 'none'})`;
    if (hasAllListeners) throw new OptionRules('LocalModule').invalid(`listeners.${name}`, undefined, rule);
    // Another process with the same settings may have the listener.
    new SafeLogger(new Logger('LocalModule')).log(`listeners.${name} does not apply in this process: it ${rule}`);
  }
  return Array.from(patternsByName, ([name = UNNAMED, patterns]) => {
    const compiled = patterns.map((pattern) => TopicPattern.of(pattern));
    const options = { ...delivery, ...listenerDefaults?.get(name), ...listeners.get(name), client };
    return new Dispatcher(name, LOCAL_TARGET, compiled, options);
  });
}

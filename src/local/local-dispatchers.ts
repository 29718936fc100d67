import { Dispatcher } from '../broker/dispatcher/index.js';
import { OptionRules } from '../common/options/index.js';
import { type ConsumerClient, LOCAL_TARGET, TopicPattern } from '../core/index.js';
import type { LocalSettings } from './local.options.js';

/** The dispatcher of the listeners without a name. Their checkpoints are stored under it, so it must not change. */
const UNNAMED = String(LOCAL_TARGET);

/**
 * Creates one dispatcher per listener name. It matches only its listeners' topics, so it never passes a message that a
 * later listener needs. Class and method names play no part, so a refactoring keeps the checkpoints.
 * @throws {MmmqError} if a delivery option is invalid or belongs to no listener
 */
export function localDispatchers(
  patternsByName: ReadonlyMap<string | undefined, readonly string[]>,
  { delivery, listeners }: LocalSettings,
  client: ConsumerClient,
): readonly Dispatcher[] {
  const names = Array.from(patternsByName.keys(), (name) => name ?? UNNAMED);
  for (const name of listeners.keys()) {
    if (names.includes(name)) continue;
    const rule = `matches no @MessageListener name (found: ${names.join(', ') || 'none'})`;
    throw new OptionRules('LocalModule').invalid(`listeners.${name}`, undefined, rule);
  }
  return Array.from(patternsByName, ([name = UNNAMED, patterns]) => {
    const compiled = patterns.map((pattern) => TopicPattern.of(pattern));
    return new Dispatcher(name, LOCAL_TARGET, compiled, { ...delivery, ...listeners.get(name), client });
  });
}

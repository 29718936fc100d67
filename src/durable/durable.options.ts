import type { OptionRules } from '../common/options/index.js';

/** How all durable handlers behave. */
export interface HandlersOptions {
  /**
   * Retries an event for about a day, with waits that double from one second to ten minutes. `events.delivery` and
   * `events.listeners` override it. Default false, or true with `defaults: '0.7'`.
   */
  readonly longRetries?: boolean | undefined;
  /** Whether payloads follow `toJSON` and `@Exclude`. Default false, or true with `defaults: '0.7'`. */
  readonly useToJson?: boolean | undefined;
  /**
   * Whether `ScheduleModule.forRoot({ cronJobs: false })` also turns `@DurableCron` off. Default false, or true with
   * `defaults: '0.7'`.
   */
  readonly followCronJobs?: boolean | undefined;
  /** Whether the log says that handlers lack the publisher's context, if `context` is not set. Default true. */
  readonly warnWithoutContext?: boolean | undefined;
}

/** The options of `MmmqModule` that are for durable handlers. */
export interface DurableOptions {
  /** How all durable handlers behave. */
  readonly handlers?: HandlersOptions | undefined;
}

const SWITCHES = ['longRetries', 'useToJson', 'followCronJobs', 'warnWithoutContext'] as const;

/**
 * Picks these options from those of the module.
 * @throws {InvalidValueError} if one is invalid
 * @internal
 */
export function durableOptions({ handlers = {} }: DurableOptions, rules: OptionRules): DurableOptions {
  rules.object('handlers', handlers, SWITCHES);
  for (const name of SWITCHES)
    if (handlers[name] !== undefined && typeof handlers[name] !== 'boolean')
      throw rules.invalid(`handlers.${name}`, handlers[name], 'must be true or false');
  return { handlers };
}

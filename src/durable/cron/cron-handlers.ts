import { SchedulesService } from '../../broker/schedules/index.js';
import { InvalidSettingsError, type ScheduleSettings, scheduleSettings } from '../../broker/settings/index.js';
import { OptionRules } from '../../common/options/index.js';
import { errorMessage, InvalidValueError, settingsError } from '../../core/index.js';
import { LOCAL_SETTINGS, type LocalDeliveryOptions, type LocalSettings } from '../../local/index.js';
import type { DurableHandler } from '../durable-handler.js';
import type { HandlerHost } from '../handler-host.js';
import { scheduleExpressionOf } from './cron-expression.js';
import type { CronDeclaration } from './durable-cron.decorator.js';

type CronHandler = DurableHandler<CronDeclaration>;

/** 24 days. A listener must have a timeout, and a timer cannot wait for 25. */
const NO_TIMEOUT_MS = 24 * 86_400_000;
const MINUTES_PER_HOUR = 60;
/** The offsets for which there is a zone `Etc/GMT…`. */
const UTC_OFFSET = { min: -12 * MINUTES_PER_HOUR, max: 14 * MINUTES_PER_HOUR, byDefault: 0 };

/** Runs follow each other, and have the limits of `@Cron`, whatever `events.delivery` says for other listeners. */
const DELIVERY: LocalDeliveryOptions = {
  order: 'topic',
  concurrency: undefined,
  window: undefined,
  timeoutMs: NO_TIMEOUT_MS,
  maxResends: 0,
  maxAttempts: undefined,
  ttlMs: undefined,
};

/** Gives each cron method a listener, and a schedule for each of its decorators. */
export function connect(handlers: readonly DurableHandler[], host: HandlerHost): void {
  const schedules = host.get(SchedulesService);
  const { listeners } = host.get<LocalSettings>(LOCAL_SETTINGS);
  for (const handler of handlers as readonly CronHandler[]) {
    assertOneAtATime(handler, listeners.get(handler.name));
    const enabled = enabledSchedulesOf(handler);
    for (const schedule of enabled) {
      if (schedules.addForMethod(handler.name, schedule)) continue;
      const problem = `needs the name ${schedule.name}, which another schedule has; remove or rename one of them`;
      throw settingsError(`@DurableCron of ${handler.label} ${problem}`);
    }
    if (enabled.length === 0) continue;
    host.listen(handler, DELIVERY, (_content, context) => {
      schedules.noteMethodStart(handler.name);
      return handler.call([], { context });
    });
  }
}

function assertOneAtATime({ name, label }: CronHandler, { order = 'topic', batch }: LocalDeliveryOptions = {}): void {
  if (order === 'topic' && batch === undefined) return;
  const option = `events.listeners.${name}.${batch === undefined ? 'order' : 'batch'}`;
  throw settingsError(`${option} does not apply to @DurableCron of ${label}, whose runs never overlap; remove it`);
}

/** A disabled one is validated too, so that a mistake does not first appear in production. */
function enabledSchedulesOf(handler: CronHandler): readonly ScheduleSettings[] {
  // Decorators apply from the bottom up, and the schedules are numbered from the top down.
  return handler.declarations.toReversed().flatMap((declaration, index) => {
    const schedule = scheduleOf(handler, declaration, index === 0 ? handler.name : `${handler.name}.${index + 1}`);
    return declaration.disabled === true ? [] : [schedule];
  });
}

function scheduleOf({ label, topic }: CronHandler, declaration: CronDeclaration, name: string): ScheduleSettings {
  const origin = `@DurableCron of ${label}`;
  const rules = new OptionRules(origin);
  const timezone = zoneOf(declaration, rules);
  try {
    const cron = scheduleExpressionOf(declaration.expression);
    return scheduleSettings([{ name, cron, timezone, topic }], origin)[0] as ScheduleSettings;
  } catch (error) {
    const problem = error instanceof InvalidSettingsError ? error.problems[0] : undefined;
    if (problem?.key.endsWith('.name')) throw rules.invalid('name', name, problem.rule);
    if (problem?.key.endsWith('.timezone')) throw rules.invalid('timeZone', timezone, problem.rule);
    const rule = problem?.rule ?? errorMessage(error);
    throw new InvalidValueError(`the expression of ${origin}`, declaration.expression, rule);
  }
}

/** The machine's zone is stored by its name, because another machine may publish the schedule's messages. */
function zoneOf({ timeZone, utcOffset }: CronDeclaration, rules: OptionRules): string {
  if (utcOffset === undefined) return timeZone || machineZone(rules);
  const hours = rules.integer('utcOffset', utcOffset, UTC_OFFSET) / MINUTES_PER_HOUR;
  if (!Number.isInteger(hours)) {
    const rule = 'must be whole hours in minutes, such as 120; otherwise set timeZone, such as Asia/Kolkata';
    throw rules.invalid('utcOffset', utcOffset, rule);
  }
  // These names have the opposite sign.
  return hours === 0 ? 'UTC' : `Etc/GMT${hours > 0 ? '-' : '+'}${Math.abs(hours)}`;
}

function machineZone(rules: OptionRules): string {
  const zone: string | undefined = new Intl.DateTimeFormat().resolvedOptions().timeZone;
  if (zone !== undefined && zone !== 'Etc/Unknown' && /^[a-z]/i.test(zone)) return zone;
  // With an empty or unknown `TZ`, the zone has no name, and Node.js uses UTC.
  if (new Date().getTimezoneOffset() === 0) return 'UTC';
  throw rules.invalid('timeZone', undefined, "is required, because this machine's zone has no IANA name");
}

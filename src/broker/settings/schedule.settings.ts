import { Checked, OptionalChecked, Verbatim } from './setting.decorators.js';
import { SETTINGS } from './settings.table.js';

/** A message that the broker publishes at the times of a cron expression. */
export class ScheduleSettings {
  /** Unique, ignoring case. Each message has the id `cron:<name>:<due time>`. */
  @Checked('mmmq.schedules[].name')
  readonly name!: string;

  /** Five fields, or six with seconds first: `0 9 * * MON-FRI`. */
  @Checked('mmmq.schedules[].cron')
  readonly cron!: string;

  /** An IANA time zone. Default `UTC`. */
  @Checked('mmmq.schedules[].timezone')
  readonly timezone: string = SETTINGS['mmmq.schedules[].timezone'].default;

  @Checked('mmmq.schedules[].topic')
  readonly topic!: string;

  /** Any JSON value. Default `{}`. */
  @Verbatim()
  @Checked('mmmq.schedules[].content')
  readonly content: unknown = {};

  @OptionalChecked('mmmq.schedules[].key')
  readonly key?: string | undefined;

  @OptionalChecked('mmmq.schedules[].headers')
  readonly headers?: Readonly<Record<string, string>> | undefined;

  /** After downtime, `last` (the default) publishes one message for the last missed time, and `skip` none. */
  @Checked('mmmq.schedules[].missed')
  readonly missed: 'last' | 'skip' = SETTINGS['mmmq.schedules[].missed'].default;
}

/** Validated schedules that the admin API cannot change. */
export class FixedSchedules {
  constructor(
    readonly source: 'settings' | 'code',
    readonly list: readonly ScheduleSettings[],
  ) {}
}

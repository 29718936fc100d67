import { Checked, OptionalChecked, Verbatim } from './setting.decorators.js';
import { SETTINGS } from './settings.table.js';

/** A message that the broker publishes at the times of a cron expression. */
export class ScheduleSettings {
  /** Names the schedule, and must be unique, ignoring case. Each message has the id `cron:<name>:<due time>`. */
  @Checked('mmmq.schedules[].name')
  readonly name!: string;

  /** When to publish, in five fields, or six with seconds first: `0 9 * * MON-FRI`. */
  @Checked('mmmq.schedules[].cron')
  readonly cron!: string;

  /** The IANA time zone of `cron`. Default `UTC`. */
  @Checked('mmmq.schedules[].timezone')
  readonly timezone: string = SETTINGS['mmmq.schedules[].timezone'].default;

  /** The topic to publish to. */
  @Checked('mmmq.schedules[].topic')
  readonly topic!: string;

  /** The content of each message: any JSON value. Default `{}`. */
  @Verbatim()
  @Checked('mmmq.schedules[].content')
  readonly content: unknown = {};

  /** The ordering key of each message. */
  @OptionalChecked('mmmq.schedules[].key')
  readonly key?: string | undefined;

  /** The headers of each message. */
  @OptionalChecked('mmmq.schedules[].headers')
  readonly headers?: Readonly<Record<string, string>> | undefined;

  /** After downtime, `last` publishes one message for the last missed time, and `skip` none. Default `last`. */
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

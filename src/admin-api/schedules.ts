/** The body of `PUT schedules/{name}`. */
export interface ScheduleRequest {
  /** Five fields, or six with seconds first. */
  readonly cron: string;
  /** An IANA time zone. Default UTC. */
  readonly timezone?: string | undefined;
  readonly topic: string;
  /** Any JSON value except null. Default {}. */
  readonly content?: unknown;
  readonly key?: string | undefined;
  readonly headers?: Readonly<Record<string, string>> | undefined;
  /** After downtime, last (the default) publishes one message for the last missed time, and skip none. */
  readonly missed?: 'last' | 'skip' | undefined;
}

export interface ScheduleView {
  readonly name: string;
  /** Only a schedule from the API can be changed through it. */
  readonly source: 'settings' | 'code' | 'api';
  readonly cron: string;
  readonly timezone: string;
  readonly topic: string;
  readonly content: unknown;
  readonly key?: string | undefined;
  readonly headers?: Readonly<Record<string, string>> | undefined;
  readonly missed: 'last' | 'skip';
  /** The due time of the last published message, or null if there is none. */
  readonly lastAt: number | null;
  /** The next due time. It is in the past while a message is overdue, and null if the expression is not due again. */
  readonly nextAt: number | null;
  /** Why the overdue message is not published yet. Only the node that runs the schedules reports it. */
  readonly problem?: string | undefined;
}

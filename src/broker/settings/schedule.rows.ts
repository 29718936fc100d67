import { cronProblem } from './cron-problems.js';
import { messageProblem, scheduleNameProblem } from './schedule-problems.js';
import type { SettingRows } from './setting-row.js';
import { data, oneOf, text } from './setting.rule.js';
import { timezoneProblem } from './timezone-problems.js';

/** The rows of the settings table for a schedule. */
export const SCHEDULE_ROWS = {
  'mmmq.schedules[].name': {
    rule: text('up to 64 letters, digits, ".", "_" and "-"', scheduleNameProblem),
    meaning: 'Name of the schedule, and part of the id of its messages; must be unique, ignoring case',
    example: 'daily-report',
  },
  'mmmq.schedules[].cron': {
    rule: text('a cron expression with five fields, or six with seconds first', cronProblem),
    meaning: 'When to publish; quote an expression that starts with *',
    example: '0 9 * * MON-FRI',
  },
  'mmmq.schedules[].timezone': {
    default: 'UTC',
    rule: text('an IANA time zone, such as Europe/Berlin', timezoneProblem),
    meaning: 'Time zone of the cron expression',
  },
  'mmmq.schedules[].topic': {
    rule: text('a topic', (topic) => messageProblem({ topic })),
    meaning: 'Topic to publish to',
    example: 'report.due',
  },
  'mmmq.schedules[].content': {
    rule: data('a JSON value', (content) =>
      typeof content === 'symbol' ? 'must be a JSON value' : messageProblem({ content }),
    ),
    meaning: 'Content of each message; by default an empty object',
    example: { kind: 'daily' },
  },
  'mmmq.schedules[].key': {
    rule: text('a key of 1 to 256 bytes', (key) => messageProblem({ key })),
    meaning: 'Ordering key of each message',
    example: 'reports',
    isOptIn: true,
  },
  'mmmq.schedules[].headers': {
    rule: data('header names, each with text', (headers) =>
      messageProblem({ headers: headers as Record<string, string> }),
    ),
    meaning: 'Headers of each message',
    example: { region: 'eu' },
    isOptIn: true,
  },
  'mmmq.schedules[].missed': {
    default: 'last',
    rule: oneOf('last', 'skip'),
    meaning: 'What to publish after downtime: one message for the last missed time, or none',
  },
} as const satisfies SettingRows;

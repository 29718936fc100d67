import { ConsoleLogger } from '@nestjs/common';
import { type LogLevel, logsJson, printJson } from './process-output.js';

/** Nest's startup logging: modules, routes, and errors that the process reports itself. */
const CONTEXTS_NOT_LOGGED = new Set([
  'NestFactory',
  'InstanceLoader',
  'RoutesResolver',
  'RouterExplorer',
  'NestApplication',
  'ExceptionHandler',
]);

/** The standalone broker's logger. It omits Nest's startup lines and uses colour only on a terminal. */
export class BrokerLogger extends ConsoleLogger {
  constructor() {
    // Nest 10 takes options only after a context, and ignores the prefix and `colors`.
    super('', { prefix: 'mmmq', colors: process.stdout.isTTY === true, logLevels: ['log', 'warn', 'error', 'fatal'] });
  }

  override log(message: unknown, ...rest: unknown[]): void {
    if (isForText('info', message, rest)) super.log(message, ...rest);
  }

  override warn(message: unknown, ...rest: unknown[]): void {
    if (isForText('warn', message, rest)) super.warn(message, ...rest);
  }

  override error(message: unknown, ...rest: unknown[]): void {
    if (isForText('error', message, rest)) super.error(message, ...rest);
  }
}

/**
 * Drops the entry, prints it as JSON, or leaves it to the text format.
 * @param rest as Nest's `Logger` passes it: an error's stack, if any, and then the context
 */
function isForText(level: LogLevel, message: unknown, rest: readonly unknown[]): boolean {
  const context = String(rest.at(-1) ?? 'Broker');
  if (level !== 'warn' && CONTEXTS_NOT_LOGGED.has(context)) return false;
  if (!logsJson()) return true;
  const stack = rest.slice(0, -1).find((each) => typeof each === 'string');
  if (message instanceof Error) printJson(level, context, message.message, message.stack);
  else printJson(level, context, String(message), stack);
  return false;
}

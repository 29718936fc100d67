import { ConsoleLogger } from '@nestjs/common';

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
    if (!CONTEXTS_NOT_LOGGED.has(String(rest.at(-1)))) super.log(message, ...rest);
  }

  override error(message: unknown, ...rest: unknown[]): void {
    if (!CONTEXTS_NOT_LOGGED.has(String(rest.at(-1)))) super.error(message, ...rest);
  }
}

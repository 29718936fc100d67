import { Logger } from '@nestjs/common';
import { SafeLogger } from '../../common/telemetry/index.js';

/** Shared, because there is a worker for each dispatcher and topic. */
export const logger = new SafeLogger(new Logger('Dispatcher'));

/** The start of a worker's log line. */
export function logPrefix(dispatcher: string, topic: string, offset: number | undefined): string {
  return `dispatcher ${dispatcher}, topic ${topic}${offset === undefined ? '' : `, offset ${offset}`}`;
}

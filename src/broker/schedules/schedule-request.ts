import { OperationError } from '../../core/index.js';
import {
  InvalidSettingsError,
  type ScheduleDefinition,
  scheduleSettings,
  type ScheduleSettings,
} from '../settings/index.js';

/**
 * Validates the body of a `PUT` by the rules of the settings file, and applies the defaults.
 * @throws {OperationError} 400 with the first invalid field
 */
export function scheduleOfRequest(name: string, request: unknown): ScheduleSettings {
  if (typeof request !== 'object' || request === null || Array.isArray(request))
    throw new OperationError(400, 'the body must be a JSON object with the settings of a schedule');
  if ('name' in request && request.name !== name)
    throw new OperationError(400, 'name must be omitted, or equal the name in the path', 'name');
  try {
    return scheduleSettings([{ ...request, name } as ScheduleDefinition], 'the request')[0] as ScheduleSettings;
  } catch (error) {
    const problem = error instanceof InvalidSettingsError ? error.problems[0] : undefined;
    if (problem === undefined) throw error;
    const field = problem.key.replace('schedules[0].', '');
    throw new OperationError(400, `${field}: ${problem.rule}`, field);
  }
}

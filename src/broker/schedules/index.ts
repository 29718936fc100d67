export { scheduleOfRequest } from './schedule-request.js';
export { SchedulesService } from './schedules.service.js';

export { scheduleOfRequest } from './schedule-request.js';
export { SchedulesModule } from './schedules.module.js';
export { SchedulesService } from './schedules.service.js';

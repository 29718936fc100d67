export { TasksService } from './tasks.service.js';
export { TASKS_ROLE } from './task-placement.js';

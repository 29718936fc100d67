export { TasksService } from './tasks.service.js';

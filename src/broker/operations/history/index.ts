export { HistoryService } from './history.service.js';

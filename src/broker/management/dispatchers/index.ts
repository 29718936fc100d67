export { DispatchersService } from './dispatchers.service.js';

export { ConsoleController } from './console.controller.js';

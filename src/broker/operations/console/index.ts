export { ConsoleController } from './console.controller.js';
export { ConsoleAnnouncement } from './console-announcement.js';

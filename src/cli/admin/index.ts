export { addAdminCommands } from './admin.commands.js';
export { offset } from './arguments.js';
export { CommandError } from './command.error.js';
export { ProcessShell } from './process-shell.js';
export type { Shell } from './shell.js';

export { tokenOf } from './address.js';
export { addAdminCommands } from './admin.commands.js';
export { count, duration, listOf, offset, positive, repeated, time } from './arguments.js';
export { CommandError } from './command.error.js';
export { SCHEMA_OPTION, serveJobs, type Surroundings, targetOf } from './job-target.js';
export { ProcessShell } from './process-shell.js';
export type { Shell } from './shell.js';

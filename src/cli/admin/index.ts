export { tokenOf } from './address.js';
export { addAdminCommands } from './admin.commands.js';
export { count, duration, listOf, offset, positive, repeated, time } from './arguments.js';
export { CommandError } from './command.error.js';
export { type GuestTarget, postgresOf, SCHEMA_OPTION, serveTarget, targetOf } from './guest-target.js';
export { ProcessShell } from './process-shell.js';
export type { Shell, Surroundings } from './shell.js';
export { type Suggest, suggester } from './suggestions.js';

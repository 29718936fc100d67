export { addCdcCommands } from './cdc.commands.js';
export { addRepublishCommand } from './republish.command.js';

export { addCdcCommands } from './cdc.commands.js';

export { addInboxCommands } from './inbox.commands.js';
